package meta

import (
	"errors"
	"fmt"
	"strings"

	"dfs/cluster/level"
	"dfs/net/fault"
)

// Late bytes whose file or directory is gone go into a directory like /lost+found-1000, which only that user may open.
// Any directory nearer to their old place might have more readers than that place had.

const lostFoundPrefix = "lost+found-"

// IsLostFound reports whether a name is that of such a directory.
func IsLostFound(name string) bool {
	numbers, ok := strings.CutPrefix(name, lostFoundPrefix)
	return ok && numbers != "" && strings.Trim(numbers, "0123456789-") == ""
}

// LastKnownFileAttrs is what a mount remembers of a file, in case others remove it.
type LastKnownFileAttrs struct {
	Name     string
	UID, GID uint32
	Size     int64 // committed by that mount; SizeMax if it is unknown
}

// Set applies a change of the owner or the size.
func (l *LastKnownFileAttrs) Set(s SetAttr) {
	if s.Mask&SetUID != 0 {
		l.UID = s.UID
	}
	if s.Mask&SetGID != 0 {
		l.GID = s.GID
	}
	if s.Mask&SetSize != 0 {
		l.Size = s.Size
	}
}

// CreateInLostFound applies op in the lost+found directory of its owner, and returns its place there. It reads the
// newest state of s.
func CreateInLostFound(op Create, s Store, apply func(Op) (Result, error)) (NameInDir, Result, error) {
	return CreateInLostFoundOf(Root, op, s, apply)
}

// CreateInLostFoundOf is CreateInLostFound with another parent than the root.
func CreateInLostFoundOf(
	parent Ino, op Create, s Store, apply func(Op) (Result, error),
) (_ NameInDir, r Result, err error) {
	op.Dir, err = ensureLostFound(parent, op, s, apply)
	if err != nil {
		return NameInDir{}, r, err
	}
	op.Delegate = false
	if r, err = apply(op); errors.Is(err, fault.Exist) {
		op.Name, r, err = CreateConflictCopy(op, apply)
	}
	return NameInDir{op.Dir, op.Name}, r, err
}

// ensureLostFound finds or creates the directory for a file. It passes over names that others could open.
func ensureLostFound(parent Ino, file Create, s Store, apply func(Op) (Result, error)) (Ino, error) {
	first := fmt.Sprint(lostFoundPrefix, file.UID)
	op := Create{Dir: parent, Name: first, Type: Dir, Mode: 0o700, UID: file.UID, GID: file.GID, Time: file.Time}
	for n := 2; ; n++ {
		if r, err := apply(op); !errors.Is(err, fault.Exist) {
			return r.Inode.Ino, err
		}

		v, err := s.At(0)
		if err != nil {
			return 0, err
		}

		// A directory of that name that exists already is used only if it is as private as a new one.
		st, err := v.Lookup(parent, op.Name)
		private := st.Mode&0o077 == 0 || (parent != Root && st.Shared != 0 && st.Mode&0o007 == 0)
		v.Close()
		if err != nil || (st.Type == Dir && st.UID == op.UID && private) {
			return st.Ino, err
		}

		op.Name = fmt.Sprint(first, "-", n)
	}
}

// createsLostFound reports whether op creates such a directory. A peer with the role User may do that in any root.
func (a *opApplier) createsLostFound(op Create) (bool, error) {
	if op.Dir != Root || op.Type != Dir || op.Mode != 0o700 || op.GID == 0 || !IsLostFound(op.Name) {
		return false, nil
	}
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	return formatLevel >= level.Programs, err
}
