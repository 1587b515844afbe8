package plane

import (
	"slices"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// nobody is the user and the group that root of a machine without the role admin becomes.
const nobody = 65534

// checkPermission returns an error unless a member with this role may propose op.
func checkPermission(role cluster.Role, op Op) error {
	switch {
	case role == cluster.Admin:
		return nil
	case role != cluster.User:
		return fault.New("plane", fault.ReadOnly, "this machine has the role %s", role)
	}

	switch op.(type) {
	case *Resume, *Ring, *SetDiscipline, *SetQuota, *SetResults:
		return fault.New("plane", fault.Permission, "this machine has the role %s, and only an admin may do that", role)
	}

	for _, s := range specsOf(op) {
		if opts, _ := s.RunOptions(); !opts.As.isUnprivileged() {
			return fault.New("plane", fault.Permission, "tasks of this machine never run as root")
		}
	}
	return nil
}

// isUnprivileged reports whether a user is known and has none of root's rights.
func (i *Identity) isUnprivileged() bool {
	return i != nil && i.UID != 0 && i.GID != 0 && !slices.Contains(i.Groups, 0)
}

// Squash makes the tasks that op submits run as nobody where they would run as root, or as an unknown user.
func Squash(op Op) {
	for _, s := range specsOf(op) {
		opts, env := s.RunOptions()
		if opts.As.isUnprivileged() {
			continue
		}

		user := Identity{UID: nobody, GID: nobody}
		if opts.As != nil && opts.As.UID != 0 {
			user = *opts.As
			user.Groups = slices.DeleteFunc(slices.Clone(user.Groups), func(g uint32) bool { return g == 0 })
			if user.GID == 0 {
				user.GID = nobody
			}
		}

		opts.As = &user
		s.Env = opts.Variables(env)
	}
}

// SubmitsConfidential reports whether op submits a confidential task. Only an admin may, because the log does not show
// that the task's user is not root.
func SubmitsConfidential(op Op) bool {
	return slices.ContainsFunc(specsOf(op), func(s *Spec) bool { return s.Private != "" })
}

// specsOf returns the tasks that op submits.
func specsOf(op Op) (specs []*Spec) {
	add := func(s *Submit) {
		for i := range s.Tasks {
			specs = append(specs, &s.Tasks[i])
		}
	}
	switch op := op.(type) {
	case *Submit:
		add(op)
	case *SubmitTo:
		add(&op.Submit)
	case *SubmitAll:
		for i := range op.All {
			add(&op.All[i])
		}
	}
	return specs
}
