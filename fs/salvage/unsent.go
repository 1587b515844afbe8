package salvage

import (
	"context"
	"errors"

	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

// unsentMax is the number of paths in an UnsentFiles.
const unsentMax = 1000

// UnsentFiles lists the files whose newest bytes may be on one peer only: those in its journal, and those that it has
// written apart from the drive that removed it.
type UnsentFiles struct {
	Paths  []string // the first ones
	Files  int
	Unsure bool // there may be others
}

// UnsentOfStopped examines the only data directory in opts.Data. It uses opts.To for scratch data, and leaves nothing
// there.
func UnsentOfStopped(ctx context.Context, opts Options) (u UnsentFiles, err error) {
	opts.Progress = func(Progress) {}
	r := &salvageRun{opts: opts}
	defer r.releaseLocks()
	if err := r.findSources(); err != nil {
		return u, err
	}
	if err := r.loadKeys(); err != nil {
		return u, err
	}

	r.target, err = newTargetDir(opts.To, opts.Data)
	if err != nil {
		return u, err
	}
	defer func() { err = errors.Join(err, r.target.removeScratch(), r.target.close()) }()

	m, err := r.newestMetadata(ctx)
	if err != nil {
		return u, err
	}
	defer m.close()
	return r.findUnsent(ctx, m, opts.Data[0])
}

// UnsentOfRunning examines the caller's own data directory, whose state is machine.
func UnsentOfRunning(
	ctx context.Context, data string, id *identity.Identity, machine *state.Machine,
) (UnsentFiles, error) {
	own := &sourceDir{path: data, peer: id.ID(), keys: id}
	return new(salvageRun).findUnsent(ctx, &tempMetadataStore{machine: machine, sources: []*sourceDir{own}}, data)
}

func (r *salvageRun) findUnsent(ctx context.Context, m *tempMetadataStore, data string) (u UnsentFiles, err error) {
	sentIndex := m.machine.Applied()
	if removal := datadir.RemovalOf(data); removal != nil {
		sentIndex = min(sentIndex, removal.Shared)
	}

	d, err := r.applyJournals(ctx, m)
	if err != nil {
		return u, err
	}
	defer d.view.Close()
	u.Unsure = len(r.report.Doubts) > 0 || m.sources[0].keys == nil
	if d.view.Index() > sentIndex {
		d.beginWalk(meta.Root)
		err = u.collect(ctx, d, meta.Root, "", sentIndex)
	}
	return u, err
}

// collect adds the files below a directory that were written after sentIndex.
func (u *UnsentFiles) collect(
	ctx context.Context, d *recoveredMetadata, dir meta.Ino, path string, sentIndex uint64,
) error {
	whole, err := d.forEachEntry(ctx, dir, func(e meta.Dentry) error {
		st := e.Inode
		if st.Type == meta.Dir {
			return u.collect(ctx, d, st.Ino, path+"/"+e.Name, sentIndex)
		}
		if st.DataGen > sentIndex || (st.DataGen == 0 && st.Changed > sentIndex) || d.doubtReasons[st.Ino] != "" {
			u.Files++
			if u.Files <= unsentMax {
				u.Paths = append(u.Paths, path+"/"+e.Name)
			}
		}
		return nil
	})
	u.Unsure = u.Unsure || !whole
	return err
}
