package synced

// op is the action of a step.
type op uint8

const (
	agree    op = iota // both sides are equal, and the base follows
	forget             // the base drops the subtree, so that the next pass unites it
	makeDir            // on the target, like the following ones
	move               // renames step.from
	copyFile           // creates or replaces a file or a symbolic link
	setAttrs
	remove
	removeDir
	setAside // the target, mostly the local side, becomes a conflict copy
)

// stage orders steps. The steps of one stage are durable before the next stage begins.
type stage uint8

const (
	makingDirs stage = iota // parents first
	moving
	copyingObjects
	copyingPackIndexes
	copying
	removing
	removingPackIndexes
	removingObjects
	removingDirs // parents last
	stages
)

func (s stage) ordered() bool { return s == makingDirs || s == removingDirs }

type step struct {
	op       op
	target   side
	conflict bool // the file that a copy replaces becomes a conflict copy
	it       *item
	from     *item
	repo     *repository // to which the item belongs, or nil
}

func (s step) source() side { return s.target.other() }

func (s step) stage() stage {
	switch {
	case s.op == makeDir, s.op == agree && !s.it.hasBytes():
		return makingDirs
	case s.op == move, s.op == setAside, s.op == forget:
		return moving
	case s.op == removeDir:
		return removingDirs
	case s.it.inGit:
		return gitStage(s.op, s.it.path())
	case s.op == remove:
		return removing
	}
	return copying
}

// amount returns what the step has to copy.
func (s step) amount() Amount {
	if s.op != copyFile {
		return Amount{}
	}
	return Amount{1, s.it.now[s.source()].Size}
}

// plan has the steps of one pass. A rename, a conflict or a change of kind leaves the rest of its work to the next.
type plan [stages][]step

type planner struct {
	plan
	decided map[*item]step // items that get one step as a whole
	leaving map[*item]bool // the old names of moves
}

// makePlan decides without looking at a folder or a clock. Items that must wait for others become held.
func makePlan(top *item, unmovable map[string]bool) (*plan, error) {
	p := planner{decided: map[*item]step{}, leaving: map[*item]bool{}}
	holdRepositories(top)
	if err := p.judgeRepositories(top); err != nil {
		return nil, err
	}
	p.findMoves(top, unmovable)
	p.decide(top, nil)
	p.holdStrandedMoves()
	return new(p.plan), nil
}

func (p *planner) add(s step) {
	if s.op == setAside && s.it.has((*item).inUse) {
		s.it.held = errInUseBelow
		return
	}
	stage := s.stage()
	p.plan[stage] = append(p.plan[stage], s)
}

func (p *planner) decide(it *item, repo *repository) {
	if it.held != nil || p.leaving[it] {
		return
	}
	if s, is := p.decided[it]; is {
		s.it = it
		p.add(s)
		return
	}

	if git := gitDirOf(it); git != nil && !p.leaving[git] && !p.isDecided(git) {
		repo = &repository{git: git}
	}
	s := step{it: it, repo: repo}
	s.op, s.target = p.choose(it)
	if s.op == setAside && it.now[local].hasBytes() && it.now[drive].hasBytes() {
		// so the name is never missing
		s.op = copyFile
		s.conflict = !it.recordsRemote()
	}

	if s.op != removeDir && !it.untouched() {
		p.add(s)
	}

	if s.op == agree || s.op == setAttrs || s.op == makeDir || s.op == removeDir {
		for _, kid := range it.kids {
			p.decide(kid, repo)
		}
	}
	if s.op == removeDir && !it.has((*item).isHeld) {
		p.add(s)
	}
}

func (p *planner) isDecided(it *item) bool {
	_, is := p.decided[it]
	return is
}

// choose returns the action for the item itself, and its target.
func (p *planner) choose(it *item) (op, side) {
	if it.equal() {
		return chooseAttrs(it)
	}
	target := local
	switch changedHere, changedThere := p.hasNews(it, local), p.hasNews(it, drive); {
	case !changedThere, changedHere && it.now[drive].Kind == Absent:
		target = drive
	case changedHere && it.now[local].Kind != Absent:
		return setAside, local
	}
	switch has, gets := it.now[target], it.now[target.other()]; {
	case has.Kind == Dir:
		return removeDir, target
	case gets.hasBytes():
		return copyFile, target
	case has.Kind == Absent:
		return makeDir, target
	}
	return remove, target
}

// hasNews reports whether a side has changed the item, or has anything below it that must stay.
func (p *planner) hasNews(it *item, s side) bool {
	return it.changed(s) || it.has(func(it *item) bool {
		return it.now[s].Kind != Absent && (p.isDecided(it) || (!it.blocked() && it.changed(s)))
	})
}

// chooseAttrs is choose for equal bytes.
func chooseAttrs(it *item) (op, side) {
	claim := func(s side) int { // without a base, the executable bit counts for more than the mtime
		switch now, was := it.now[s], it.base.info[s]; {
		case was.Kind != File && now.executable():
			return 2
		case now.Mtime != was.Mtime:
			return 1
		}
		return 0
	}

	target := local
	if claim(local) > claim(drive) {
		target = drive
	}
	now := it.now[target]
	if now.Kind != File || now.Foreign || claim(target.other()) == 0 || it.wantedAttrs(target) == now {
		return agree, target
	}
	return setAttrs, target
}

// wantedAttrs returns the target's file with the attributes of the other side.
func (it *item) wantedAttrs(target side) Info {
	want := it.now[target]
	source := it.now[target.other()]
	if it.base.kind() != File && want.executable() != source.executable() {
		want.Perm = WithExecutable(want.Perm, source)
	}
	if !it.inGit { // git judges the times in its index by the mtime of the index
		want.Mtime = source.Mtime
	}
	return want
}
