package plane

import (
	"crypto/ed25519"
	"strings"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func TestRecordAdmitsOnlyTrustedPeersUsersAndPaths(t *testing.T) {
	from := func(submitter, restarter Proposer) func(*MachineRecord, *Applicant) {
		return func(_ *MachineRecord, a *Applicant) { a.Origin = Origin{submitter, restarter} }
	}
	self := Proposer{Name: "server"}
	desk := Proposer{Name: "desk"}
	stranger := Proposer{Name: "pc"}
	admin := Proposer{Name: "boss", IsAdmin: true}

	for name, c := range map[string]struct {
		change func(*MachineRecord, *Applicant)
		want   string // a part of the refusal; "": admitted
	}{
		"itself":                {from(self, self), ""},
		"admin":                 {from(admin, admin), ""},
		"named":                 {from(desk, admin), ""},
		"stranger":              {from(stranger, stranger), "dfsd config set task-trust desk,pc,"},
		"retried by a stranger": {from(admin, stranger), "does not trust pc"},
		"retried by an admin":   {from(stranger, admin), "does not trust pc"},

		"all":        {func(r *MachineRecord, a *Applicant) { r.Trust, a.Submitter = []string{"all"}, stranger }, ""},
		"no record":  {func(r *MachineRecord, _ *Applicant) { *r = MachineRecord{} }, "optional task-trust desk,"},
		"obstacle":   {func(r *MachineRecord, _ *Applicant) { r.Obstacle = "no cgroup" }, "no cgroup"},
		"other user": {func(_ *MachineRecord, a *Applicant) { a.UID++ }, "UID 3001"},
		"no user":    {func(_ *MachineRecord, a *Applicant) { a.HasUser = false }, "unknown"},
		"other path": {func(_ *MachineRecord, a *Applicant) { a.Mount = "/mnt" }, "at /mnt"},
		"no path":    {func(_ *MachineRecord, a *Applicant) { a.Mount = "" }, ""},
		"claims own": {func(_ *MachineRecord, a *Applicant) { a.IsOwn, a.UID = true, 0 }, "UID 0"},
	} {
		record := MachineRecord{SandboxOptional: true, Trust: []string{"desk"}, UIDs: []uint32{3000}, Mount: "/dfs"}
		applicant := Applicant{Origin: Origin{desk, desk}, HasUser: true, UID: 3000, Mount: "/dfs"}
		c.change(&record, &applicant)

		if got := record.Refuses("server", applicant); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestUnadmittedTasksHideNoOthers(t *testing.T) {
	f := newFixture(t)
	specOf := func(uid uint32, noSandbox bool) Spec {
		return Spec{Name: "true", Runtime: "native", Command: []string{"true"}, Home: "a", NoSandbox: noSandbox,
			Env: RunOptions{As: &Identity{UID: uid, GID: uid}}.Variables(nil)}
	}
	for range 2 * readyPerList {
		f.mustPropose(&Submit{Tasks: []Spec{specOf(3000, true)}})
	}
	first := f.mustPropose(&Submit{Tasks: []Spec{specOf(3001, true), specOf(3000, false)}}).ID

	work, _, err := f.view().Work(false)
	if err != nil || len(work) != readyPerList+2 || work[readyPerList].ID != first {
		t.Errorf("got %d tasks, %v; want %d of the first user, and the two others", len(work), err, readyPerList)
	}
}

func TestLogRefusesContradictoryModes(t *testing.T) {
	f := newFixture(t)
	for _, spec := range []Spec{{GPUs: 1}, {NoSandbox: true, Same: []byte{1}}, {NoSandbox: true, GPUType: "a100"}} {
		spec.Name = "true"
		spec.Runtime = "native"
		spec.Home = "a"
		spec.Command = []string{"true"}
		f.requireRefused(fault.Invalid, &Submit{Tasks: []Spec{spec}})
	}
}

// Otherwise a Slurm script would leave the sandbox by default, and the log would then refuse it.
func TestNoMemberIsAProposerBelowTheLevel(t *testing.T) {
	for format, want := range map[uint32]bool{level.Cooperation: false, level.Level28: true} {
		f := newFixture(t)
		key := make(ed25519.PublicKey, ed25519.PublicKeySize)
		f.proposeBody(state.Encode(state.Genesis{First: cluster.Member{ID: cluster.IDOf(key), Key: key, Name: "a"}}))
		f.raiseLevel(format)

		reply, err := f.view().Answer(Ask{What: AskProposers})

		if got := len(reply.Reports) > 0; err != nil || got != want {
			t.Errorf("level %d: got %+v, %v; want proposers: %v", format, reply.Reports, err, want)
		}
	}
}
