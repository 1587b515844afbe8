package main

import (
	"os"

	"dfs/cluster/people/nss"
	"dfs/sched/control"
	"dfs/sched/runner"
	"dfs/sched/worker"
)

// admission returns the rules by which this machine admits tasks outside the sandbox. isUnderDev says that the peer
// belongs to dfsd dev --trust-own-tasks.
func (s *sidecarSettings) admission(r *runner.Runner, isUnderDev bool) worker.Admission {
	rules := worker.Admission{
		SandboxOptional: s.noSandbox.Optional,
		Trust:           s.noSandbox.TrustedPeers(),
		Mount:           s.paths.Mount,
		TrustsOwnTasks:  isUnderDev && r.NoSandboxMissing(true) == "",
	}
	if !rules.SandboxOptional {
		return rules
	}

	rules.Obstacle = r.NoSandboxMissing(false)
	if rules.Obstacle == "" && os.Getuid() == 0 && s.taskGroup == "" {
		rules.Obstacle = "it admits only its task-group, and has none: dfsd config set task-group GROUP, on that peer"
	}
	rules.Users = func() []uint32 {
		return admittedUsers(os.Getuid(), control.OwnerUID(s.dataDir), s.taskGroup, nss.Members)
	}
	return rules
}

// admittedUsers returns the UIDs that a peer of the user peerUID admits. The worker leaves out 0 and 65534.
func admittedUsers(peerUID int, dataOwner uint32, group string, membersOf func(string) []nss.Member) (uids []uint32) {
	if peerUID != 0 {
		return []uint32{uint32(peerUID)}
	}
	if group == "" {
		return nil
	}

	for _, account := range membersOf(group) {
		if account.UID != dataOwner && account.Name != "nobody" {
			uids = append(uids, account.UID)
		}
	}
	return uids
}
