package synced

import "path"

// settleIntents finds out which intended changes have happened, after a crash or an error. Otherwise the pair's own
// copy would look like the work of a second writer. It returns the paths for which it could not tell.
func (r *syncRound) settleIntents() (unsettled map[string]error, err error) {
	paths := sortedKeys(r.base.intents) // parents first
	changes := make([]baselinePathUpdate, len(paths))
	errs := make([]error, len(paths))

	var q pathCheckBatch
	for i, name := range paths {
		c := r.base.intents[name]
		happened, err := r.hasHappened(&c)
		c.phase = statusAbandoned
		if happened && err == nil {
			c.phase = statusAgreed
			err = r.syncChange(c, &q, &errs[i])
		}
		changes[i] = c
		errs[i] = r.stopIfOffline(err)
	}

	q.run(r, Tree.Sync)
	unsettled = map[string]error{}
	var settled []baselinePathUpdate
	anyAgreed := false
	for i, c := range changes {
		// A change is settled only if that of its parent directory is.
		if errs[i] == nil {
			errs[i] = unsettled[path.Dir(c.path)]
		}
		if errs[i] == nil {
			settled = append(settled, c)
			anyAgreed = anyAgreed || c.phase == statusAgreed
		}
		for _, name := range c.paths() {
			unsettled[name] = errs[i]
			if errs[i] != nil || c.phase == statusAgreed {
				r.revisit(name)
			}
		}
	}
	return unsettled, r.save(settled, anyAgreed)
}

func (u baselinePathUpdate) paths() []string {
	if u.from == "" {
		return []string{u.path}
	}
	return []string{u.path, u.from}
}

// hasHappened reports whether the target shows an intended change, and completes the change. Only positive evidence
// counts: a change that is wrongly taken as not done costs at most a conflict copy.
func (r *syncRound) hasHappened(c *baselinePathUpdate) (bool, error) {
	if err := r.ctx.Err(); err != nil {
		return false, err
	}
	if inGitDir(c.path) {
		if err := r.checkUnlocked(c.target, c.path); err != nil && !r.inInnerWorkTree(c.target, c.path) {
			return false, err
		}
	}

	want := c.info[c.target]
	now, err := r.stat(c.target, c.path)
	switch {
	case err != nil || now.Kind != want.Kind:
		return false, err
	case c.from != "":
		old, err := r.stat(c.target, c.from)
		return now.sameButRenamed(want) && old.Ino != now.Ino, err
	case !now.hasBytes():
		c.info[c.target] = now
		return want.Ino == 0 || now.private(), nil // a directory that existed was to become private
	case c.hash == r.base.find(c.path).hash && !now.sameButRenamed(want): // only attributes were to change
		return false, nil
	}

	hash, err := r.hashFile(c.target, c.path, c.path)
	return hash == c.hash, err
}

// syncChange adds the syncs that the interrupted step may have missed.
func (r *syncRound) syncChange(c baselinePathUpdate, q *pathCheckBatch, result *error) error {
	if c.kind() == File {
		q.add(c.target, c.path, result)
	}
	for _, dir := range c.paths() {
		for found := false; !found && dir != "."; {
			dir = path.Dir(dir)
			info, err := r.stat(c.target, dir)
			if err != nil {
				return err
			}
			found = info.Kind == Dir
		}
		q.add(c.target, dir, result)
	}
	return nil
}
