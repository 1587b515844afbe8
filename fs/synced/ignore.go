package synced

import (
	"context"
	"slices"
)

// This file has the change from one list of patterns to another.

// DropPatterns must come before the pair is replaced by one with the next list. It needs only the local folder.
func (p *FolderPair) DropPatterns(ctx context.Context, next []string) error {
	_, dropped := p.ignore.split(slices.Concat(editorFiles, next))
	if len(dropped) == 0 {
		return nil
	}
	t, err := p.opts.Local(ctx)
	if err != nil {
		return err
	}
	defer t.Close()
	if err := p.loadNotes(t); err != nil {
		return err
	}
	p.notes.Dropped = append(p.notes.Dropped, dropped...)
	return p.saveNotes(t)
}

// dropUnlistedCarried ends the carried rules whose pattern has left the list.
func (p *FolderPair) dropUnlistedCarried() {
	kept, dropped := p.notes.Carried.split(p.opts.Ignore)
	p.notes.Carried = kept
	p.notes.Dropped = append(p.notes.Dropped, dropped...)
}

// protectUnignoredFiles returns the changes of the base by which a removal of an ignored file never travels. The other
// entries stay, so an edit of that time makes no conflict.
func (r *syncRound) protectUnignoredFiles(top *diffItem) []baselinePathUpdate {
	if len(r.notes.Dropped) == 0 {
		return nil
	}
	return protectRemovedFiles(top, r.notes.Dropped.covers, false)
}

// forgetDroppedRules forgets the dropped rules once a scan has seen all of their files.
func (r *syncRound) forgetDroppedRules() {
	hasUnscanned := false
	for path, problem := range r.problems {
		if n := r.base.find(path); len(r.notes.Dropped) > 0 && n != absentNode && mayHideChanges(problem.err) {
			n.walk(path, func(path string, _ *lastSyncedTreeNode) {
				hasUnscanned = hasUnscanned || r.notes.Dropped.covers(path)
			})
		}
	}
	if !hasUnscanned {
		r.notes.Dropped = nil
	}
}

// PatternMatches counts the files that a pattern leaves alone. A path that both sides have counts once.
type PatternMatches struct {
	Pattern string `json:"pattern"`
	Files   int    `json:"files"`
}

// PreviewChange returns the work of the next round, if the pair has had another list so far. It changes nothing.
func (p *FolderPair) PreviewChange(ctx context.Context, earlier []string) (preview SyncPreview, err error) {
	before, err := parsePatterns(earlier, p.opts.Paths...)
	if err != nil {
		return preview, err
	}
	err = p.withTrees(ctx, func(r *syncRound) error {
		if err := r.loadNotes(r.trees[local]); err != nil {
			return err
		}
		b, err := r.readBase()
		if err != nil {
			return err
		}
		r.notes.Dropped = append(r.notes.Dropped, before...)
		for _, c := range r.protectUnignoredFiles(r.newDiffScanner(b).scan(nil)) {
			b.apply(c)
		}
		preview, err = r.preview(b)
		return err
	})
	return preview, err
}

// countMatches walks through the paths that a scan has ignored. Unreadable directories count as empty.
func (r *syncRound) countMatches(ignored []string) (counts []PatternMatches) {
	files := map[string]bool{}
	var visit func(pairSide, string, FileInfo)
	visit = func(s pairSide, path string, info FileInfo) {
		if info.hasBytes() {
			files[path] = true
		} else if info.Kind == Dir {
			list, _ := r.trees[s].List(path)
			for name, info := range list {
				visit(s, join(path, name), info)
			}
		}
	}

	for _, path := range ignored {
		for _, s := range sides {
			info, _ := r.stat(s, path)
			visit(s, path, info)
		}
	}

	for _, given := range r.opts.Ignore {
		rules, _ := slices.Concat(r.ignore, r.notes.Carried).split([]string{given})
		m := PatternMatches{Pattern: given}
		for path := range files {
			if rules.covers(path) {
				m.Files++
			}
		}
		counts = append(counts, m)
	}
	return counts
}
