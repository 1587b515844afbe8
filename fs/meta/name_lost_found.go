package meta

import (
	"errors"
	"fmt"
	"strings"

	"dfs/cluster/level"
	"dfs/net/fault"
)

// A mount may flush bytes after another mount has removed their file or its directory. It then rescues them into a
// directory like /lost+found-1000, which only the file's owner may open. A directory nearer to their old place might
// have more readers than that place had.

const lostFoundPrefix = "lost+found-"

// IsLostFound reports whether a name has the form of a lost+found directory.
func IsLostFound(name string) bool {
	numbers, ok := strings.CutPrefix(name, lostFoundPrefix)
	return ok && numbers != "" && strings.Trim(numbers, "0123456789-") == ""
}

// LastKnownFileAttrs is what a mount remembers of a file, so that it can rescue its bytes if another mount removes it.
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

// CreateInLostFound creates the file of op in the lost+found directory of its owner, and returns its name there. If
// op.Name is taken, the file gets the name of a conflict copy. It reads the newest state of s, and proposes its ops
// through apply.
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

// ensureLostFound returns the lost+found directory in parent for the owner of a file, and creates it if necessary. If
// its name is taken by something that others could open, it tries the name with -2, -3 and so on.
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

// createsLostFound reports whether op creates a private lost+found directory in the root. A peer with the role User may
// do that even without the right to write there.
func (a *opApplier) createsLostFound(op Create) (bool, error) {
	if op.Dir != Root || op.Type != Dir || op.Mode != 0o700 || op.GID == 0 || !IsLostFound(op.Name) {
		return false, nil
	}
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	return formatLevel >= level.Programs, err
}
