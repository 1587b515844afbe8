package cluster

import "dfs/net/fault"

// Role decides what the machine of a member may do. The numbers are stored and sent: append only.
type Role uint8

const (
	Admin  Role = iota // everything; members of versions without roles have it
	User               // files and tasks within the rights of its users; its root is nobody
	Reader             // reads files, and changes nothing
)

var roleText = [...]string{"admin", "user", "reader"}

func (r Role) String() string {
	if int(r) < len(roleText) {
		return roleText[r]
	}
	return "unknown"
}

// ParseRole is the inverse of String. It returns fault.Invalid for other texts.
func ParseRole(s string) (Role, error) {
	for r, text := range roleText {
		if s == text {
			return Role(r), nil
		}
	}
	return Reader, fault.New("role", fault.Invalid, "there is no %q: use admin, user or reader", s)
}
