package plane

import (
	"bytes"

	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// The key of a member's record, since level.Level28.
//
//	03 'N' peer id   type MachineRecord
const keyMachineRecord = 'N'

// Limits of a MachineRecord.
const (
	GPUsMax         = 64    // cards of a machine, and of a task
	TrustedPeersMax = 256   // names in Trust
	AdmittedUIDsMax = 4_096 // numbers in UIDs
)

// MachineRecord tells other peers which tasks a machine runs outside the sandbox, also while it is away. It steers
// tasks, and permits nothing: the machine decides by its own settings. A machine without a record has the zero value.
type MachineRecord struct {
	SandboxOptional bool     // it has the setting task-sandbox optional
	TrustsOwnTasks  bool     // it belongs to dfsd dev --trust-own-tasks
	Obstacle        string   // why it cannot run such tasks although its settings allow them; "": it can
	Trust           []string // the setting task-trust
	UIDs            []uint32 // the users that it admits, with the numbers of the drive
	Mount           string   // its mount point, or ""
	Cards           []Card   // the GPUs that it offers

	CPUs         uint64 // that it offers; 0: unknown
	TakesNoTasks bool   // it has the setting task-cpus 0
}

// Card is a GPU.
type Card struct {
	Index uint64 // as nvidia-smi counts
	Name  string
}

func (r *MachineRecord) fields(f *wire.FieldCodec) {
	wire.Bools(f, &r.SandboxOptional, &r.TrustsOwnTasks)
	wire.String(f, &r.Obstacle, ErrorMax)
	wire.List(f, &r.Trust, TrustedPeersMax, func(name *string) { wire.String(f, name, OwnerMax) })
	wire.List(f, &r.UIDs, AdmittedUIDsMax, func(uid *uint32) { uidField(f, uid) })
	wire.String(f, &r.Mount, KeyMax)
	wire.List(f, &r.Cards, GPUsMax, func(c *Card) {
		wire.Uints(f, &c.Index)
		wire.String(f, &c.Name, NameMax)
	})
	wire.Uints(f, &r.CPUs)
	wire.Bools(f, &r.TakesNoTasks)
}

// Equal reports whether two records say the same.
func (r *MachineRecord) Equal(other *MachineRecord) bool {
	return bytes.Equal(encode(r), encode(other))
}

// IsZero reports whether r says the same as no record.
func (r *MachineRecord) IsZero() bool {
	return r.CPUs == 0 && !r.TakesNoTasks && !r.SandboxOptional && !r.TrustsOwnTasks && r.Obstacle+r.Mount == "" &&
		len(r.Trust)+len(r.UIDs)+len(r.Cards) == 0
}

// RecordMachine replaces the record of the proposing member.
type RecordMachine struct{ MachineRecord }

func (*RecordMachine) level() uint32 { return level.Level28 }

func (o *RecordMachine) check() error {
	if err := decode(encode(o), &MachineRecord{}); err != nil {
		return fault.WrapKind("machine record", fault.TooBig, err)
	}
	return nil
}

func (o *RecordMachine) apply(m *stateMutator) (Result, error) {
	m.save(key(keyMachineRecord, string(m.opCtx.Peer[:])), &o.MachineRecord)
	m.notifyTopic(TopicTasks)
	return Result{}, nil
}

// MachineRecord returns the record of a member.
func (v View) MachineRecord(member cluster.PeerID) (record MachineRecord, err error) {
	_, err = loadRecord(v.reader, key(keyMachineRecord, string(member[:])), &record)
	return record, err
}
