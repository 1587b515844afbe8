package synced

// stepOp is the action of a step.
type stepOp uint8

const (
	opAgree    stepOp = iota // both sides are equal, and the base follows
	opForget                 // the base drops the subtree, so that the next pass unites it
	opMakeDir                // on the target, like the following ones
	opMove                   // renames planStep.from
	opCopyFile               // creates or replaces a file or a symbolic link
	opSetAttrs
	opRemove
	opRemoveDir
	opSetAside // the target, mostly the local side, becomes a conflict copy
)

// planStage orders steps. The steps of one stage are durable before the next stage begins.
type planStage uint8

const (
	stageMakeDirs planStage = iota // parents first
	stageMove
	stageCopyObjects
	stageCopyPackIndexes
	stageCopy
	stageRemove
	stageRemovePackIndexes
	stageRemoveObjects
	stageRemoveDirs // parents last
	stageCount
)

func (s planStage) isOrdered() bool { return s == stageMakeDirs || s == stageRemoveDirs }

type planStep struct {
	op       stepOp
	target   pairSide
	conflict bool // the file that a copy replaces becomes a conflict copy
	item     *diffItem
	from     *diffItem
	repo     *gitRepo // to which the item belongs, or nil
}

func (s planStep) source() pairSide { return s.target.other() }

func (s planStep) stage() planStage {
	switch {
	case s.op == opMakeDir, s.op == opAgree && !s.item.hasBytes():
		return stageMakeDirs
	case s.op == opMove, s.op == opSetAside, s.op == opForget:
		return stageMove
	case s.op == opRemoveDir:
		return stageRemoveDirs
	case s.item.inGit:
		return gitStage(s.op, s.item.path())
	case s.op == opRemove:
		return stageRemove
	}
	return stageCopy
}

// copySize returns what the step has to copy.
func (s planStep) copySize() FileCount {
	if s.op != opCopyFile {
		return FileCount{}
	}
	return FileCount{1, s.item.current[s.source()].Size}
}

// syncPlan has the steps of one pass. A rename, a conflict or a change of kind leaves the rest of its work to the next.
type syncPlan [stageCount][]planStep

type planner struct {
	syncPlan
	decidedSteps map[*diffItem]planStep // items that get one step as a whole
	moveSources  map[*diffItem]bool     // the old names of moves
}

// makePlan decides without looking at a folder or a clock. Items that must wait for others become held.
func makePlan(top *diffItem, unmovable map[string]bool) (*syncPlan, error) {
	p := planner{decidedSteps: map[*diffItem]planStep{}, moveSources: map[*diffItem]bool{}}
	holdRepositories(top)
	if err := p.decideRepoConflicts(top); err != nil {
		return nil, err
	}
	p.findMoves(top, unmovable)
	p.planItem(top, nil)
	p.holdStrandedMoves()
	return new(p.syncPlan), nil
}

func (p *planner) add(s planStep) {
	if s.op == opSetAside && s.item.anyBelow((*diffItem).inUse) {
		s.item.holdReason = errInUseBelow
		return
	}
	stage := s.stage()
	p.syncPlan[stage] = append(p.syncPlan[stage], s)
}

func (p *planner) planItem(it *diffItem, repo *gitRepo) {
	if it.holdReason != nil || p.moveSources[it] {
		return
	}
	if s, is := p.decidedSteps[it]; is {
		s.item = it
		p.add(s)
		return
	}

	if git := gitDirOf(it); git != nil && !p.moveSources[git] && !p.isDecided(git) {
		repo = &gitRepo{dir: git}
	}
	s := planStep{item: it, repo: repo}
	s.op, s.target = p.chooseOp(it)
	if s.op == opSetAside && it.current[local].hasBytes() && it.current[drive].hasBytes() {
		// so the name is never missing
		s.op = opCopyFile
		s.conflict = !it.recordsRemote()
	}

	if s.op != opRemoveDir && !it.isUntouched() {
		p.add(s)
	}

	if s.op == opAgree || s.op == opSetAttrs || s.op == opMakeDir || s.op == opRemoveDir {
		for _, child := range it.children {
			p.planItem(child, repo)
		}
	}

	// A directory is removed after its entries, and only if none of them is held.
	if s.op == opRemoveDir && !it.anyBelow((*diffItem).isHeld) {
		p.add(s)
	}
}

func (p *planner) isDecided(it *diffItem) bool {
	_, is := p.decidedSteps[it]
	return is
}

// chooseOp returns the action for the item itself, and its target.
func (p *planner) chooseOp(it *diffItem) (stepOp, pairSide) {
	if it.sidesEqual() {
		return chooseAttrs(it)
	}
	target := local

	// A change wins over a removal. If both sides have changed and still have the item, it is a conflict.
	switch changedHere, changedThere := p.hasChanges(it, local), p.hasChanges(it, drive); {
	case !changedThere, changedHere && it.current[drive].Kind == Absent:
		target = drive
	case changedHere && it.current[local].Kind != Absent:
		return opSetAside, local
	}
	switch targetInfo, sourceInfo := it.current[target], it.current[target.other()]; {
	case targetInfo.Kind == Dir:
		return opRemoveDir, target
	case sourceInfo.hasBytes():
		return opCopyFile, target
	case targetInfo.Kind == Absent:
		return opMakeDir, target
	}
	return opRemove, target
}

// hasChanges reports whether a side has changed the item, or has anything below it that must stay.
func (p *planner) hasChanges(it *diffItem, s pairSide) bool {
	return it.changed(s) || it.anyBelow(func(it *diffItem) bool {
		return it.current[s].Kind != Absent && (p.isDecided(it) || (!it.isBlocked() && it.changed(s)))
	})
}

// chooseAttrs is chooseOp for equal bytes.
func chooseAttrs(it *diffItem) (stepOp, pairSide) {
	weight := func(s pairSide) int { // without a base, the executable bit counts for more than the mtime
		switch now, was := it.current[s], it.base.info[s]; {
		case was.Kind != File && now.executable():
			return 2
		case now.Mtime != was.Mtime:
			return 1
		}
		return 0
	}

	target := local
	if weight(local) > weight(drive) {
		target = drive
	}
	now := it.current[target]
	if now.Kind != File || now.Foreign || weight(target.other()) == 0 || it.wantedAttrs(target) == now {
		return opAgree, target
	}
	return opSetAttrs, target
}

// wantedAttrs returns the target's file with the attributes of the other side.
func (it *diffItem) wantedAttrs(target pairSide) FileInfo {
	want := it.current[target]
	source := it.current[target.other()]
	if it.base.kind() != File && want.executable() != source.executable() {
		want.Perm = WithExecutable(want.Perm, source)
	}
	if !it.inGit { // git judges the times in its index by the mtime of the index
		want.Mtime = source.Mtime
	}
	return want
}
