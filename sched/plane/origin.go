package plane

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Proposer is the peer from which an op came. The state machine takes it from the op's session, so unlike Spec.Home,
// no peer can choose it.
type Proposer struct {
	ID      cluster.PeerID
	Name    string
	IsAdmin bool // when it proposed the op
}

func (p *Proposer) fields(f *wire.FieldCodec) {
	wire.Fixed(f, p.ID[:])
	wire.String(f, &p.Name, OwnerMax)
	wire.Bools(f, &p.IsAdmin)
}

// Origin names the peers that have asked for a task outside the sandbox. It is zero for all other tasks.
type Origin struct {
	Submitter Proposer
	Restarter Proposer // has last retried, revived or moved the task; the submitter if no peer has
}

func (o *Origin) fields(f *wire.FieldCodec) {
	o.Submitter.fields(f)
	o.Restarter.fields(f)
}

// proposer returns the peer from which the op comes.
func (m *stateMutator) proposer() Proposer {
	member, _ := state.NewView(m.tx).Member(m.opCtx.Peer) // no machine admits a peer without a name
	return Proposer{ID: m.opCtx.Peer, Name: member.Name, IsAdmin: m.opCtx.Role == cluster.Admin}
}

// recordSubmitter sets the Origin of a new task.
func (m *stateMutator) recordSubmitter(t *Task) {
	if t.NoSandbox {
		t.Origin.Submitter = m.proposer()
		t.Origin.Restarter = t.Origin.Submitter
	}
}

// recordRestarter is called when an op asks for another attempt of t, which must not be ready.
func (m *stateMutator) recordRestarter(t *Task) {
	if t.NoSandbox {
		t.Origin.Restarter = m.proposer()
	}
}

// Applicant has the facts by which a machine admits a task outside the sandbox.
type Applicant struct {
	Origin
	HasUser bool   // false also in the log's part of a confidential task
	UID     uint32 // on the drive
	Mount   string // as in Spec
	IsOwn   bool   // its Runtime ends with ForTrusting
}

func (a *Applicant) fields(f *wire.FieldCodec) {
	a.Origin.fields(f)
	wire.Bools(f, &a.HasUser, &a.IsOwn)
	uidField(f, &a.UID)
	wire.String(f, &a.Mount, KeyMax)
}

func uidField(f *wire.FieldCodec, uid *uint32) {
	wide := uint64(*uid)
	wire.Uints(f, &wide)
	if f.Reading() {
		*uid = uint32(wide)
	}
}

// Applicant returns the zero value for a task in the sandbox.
func (t *Task) Applicant() Applicant {
	if !t.NoSandbox {
		return Applicant{}
	}

	applicant := Applicant{Origin: t.Origin, Mount: t.Mount, IsOwn: strings.HasSuffix(t.Runtime, ForTrusting)}
	if opts, _ := t.RunOptions(); opts.As != nil {
		applicant.HasUser = true
		applicant.UID = opts.As.UID
	}
	return applicant
}

// admissionClass is a part of the name of the list in which t is ready. The same machines admit all tasks of a class,
// so tasks that no machine admits hide no others.
func (t *Task) admissionClass() string {
	if !t.NoSandbox {
		return ""
	}
	applicant := t.Applicant()
	sum := sha256.Sum256(fmt.Append(encode(&applicant), t.GPUs, " ", t.GPUType))
	return fmt.Sprintf(" %x", sum[:12])
}

// checkMode is the part of check that concerns NoSandbox and GPUs.
func (s *Spec) checkMode() error {
	switch {
	case s.GPUs > GPUsMax:
		return fault.New("task", fault.Invalid, "a task has at most %d GPUs", GPUsMax)
	case len(s.GPUType) > NameMax || (s.GPUType != "" && s.GPUs == 0):
		return fault.New("task", fault.Invalid, "a type of GPU has at most %d bytes, and needs a number", NameMax)
	case s.GPUs > 0 && !s.NoSandbox:
		return fault.New("task", fault.Invalid, "a task in the sandbox cannot have GPUs")
	case s.NoSandbox && (len(s.Same) > 0 || s.TrustCache):
		return fault.New("task", fault.Invalid, "the result of a task outside the sandbox cannot be used again")
	}
	return nil
}

func (o *Submit) level() uint32 {
	for i := range o.Tasks {
		if o.Tasks[i].hasLevel28Fields() {
			return level.Level28
		}
	}
	return 0
}

func (o *SubmitAll) level() (needed uint32) {
	for i := range o.All {
		needed = max(needed, o.All[i].level())
	}
	return needed
}
