package check

import (
	"context"
	"path"
	"slices"

	"dfs/fs/descent"
	"dfs/fs/meta"
)

// pathNode is the last part of a path. Trees may have any depth, so only the paths of damaged files are built.
type pathNode struct {
	dir  *pathNode
	base string
}

func (n *pathNode) path() string {
	var parts []string
	for ; n != nil; n = n.dir {
		parts = append(parts, n.base)
	}
	slices.Reverse(parts)
	return path.Join(parts...)
}

// fileVisitor is called for a file, while no view is open.
type fileVisitor func(n pathNode, i meta.Inode, inTrash bool) error

// eachFile visits the files below top, whose path is given, and those that were there.
func (c Checker) eachFile(ctx context.Context, path string, top meta.Inode, visit fileVisitor) error {
	walk := descent.Walker{List: func(dir meta.Ino, after meta.DirCursor, limit int) ([]meta.Dentry, error) {
		v := c.Store.FullView(0)
		defer v.Close()
		list, err := v.List(dir, after, limit)
		return list, ignoreNotExist(err)
	}}

	dirs := []*pathNode{nil}
	_, err := walk.Run(meta.Dentry{Name: path, Inode: top}, func(e meta.Dentry) (bool, error) {
		n := pathNode{dirs[walk.Depth()], e.Name}
		if e.Inode.Type == meta.File {
			return true, visit(n, e.Inode, false)
		}
		dirs = append(dirs[:walk.Depth()+1], &n)
		return true, ctx.Err()
	})

	if err == nil {
		err = c.eachShadow(top, visit)
	}
	if err == nil {
		err = c.eachInTrash(ctx, top, visit)
	}
	return err
}

// blocksBelow estimates the blocks of the files that eachFile visits. It returns 0 after an error.
func (c Checker) blocksBelow(ctx context.Context, top meta.Inode) (blocks uint64) {
	if top.Ino == meta.Root {
		v := c.Store.FullView(0)
		defer v.Close()
		usage, _ := v.Usage()
		return usage.Blocks
	}
	err := c.eachFile(ctx, "", top, func(_ pathNode, i meta.Inode, _ bool) error {
		blocks += i.Blocks
		return ctx.Err()
	})
	if err != nil {
		return 0
	}
	return blocks
}
