package meta

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"dfs/net/fault"
)

// CreateConflictCopy creates the file of op beside the one that has its name, and returns the name that it has used.
// For "letter.txt", it tries "letter.conflict-1.txt", "letter.conflict-2.txt" and so on, until one is free. The new
// file is not delegated.
func CreateConflictCopy(op Create, apply func(Op) (Result, error)) (name string, r Result, err error) {
	ext := path.Ext(op.Name)

	// A name like ".profile" has no extension, and a very long extension would leave no room for the stem.
	if ext == op.Name || len(ext) > NameMax/2 {
		ext = ""
	}

	stem := strings.TrimSuffix(op.Name, ext)
	op.Delegate = false
	for n := 1; ; n++ {
		suffix := fmt.Sprintf(".conflict-%d%s", n, ext)
		if room := NameMax - len(suffix); len(stem) > room {
			// The cut may divide a character, whose remaining bytes must go too.
			stem = strings.ToValidUTF8(stem[:room], "")
		}
		op.Name = stem + suffix
		if r, err = apply(op); !errors.Is(err, fault.Exist) {
			return op.Name, r, err
		}
	}
}
