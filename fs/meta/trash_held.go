package meta

import "slices"

// After a save with a refused write, the file is a fragment, and its old text is the user's only copy. Since
// level.WayBack the file's Fallback holds that text until a later save has no error. Such files have an index, because
// each answer of df needs them, and every file that has become shorter has a Fallback too.

// heldMax is the most texts that one file holds. It is part of the format.
const heldMax = 4

func heldKey(file Ino) []byte { return be(prefix('P'), uint64(file)) }

// holdTexts notes that the save of f had a refused write. If saves keep failing, the first texts stay, and the last.
func (a *apply) holdTexts(f *Fallback) error {
	keys := []TrashKey{f.Key}
	if f.EarlierBytes > 0 && len(f.Held) == 0 {
		keys = append(keys, f.Earlier)
	}
	for _, key := range keys {
		if !slices.Contains(f.Held, key) {
			f.Held = append(f.Held[:min(len(f.Held), heldMax-1)], key)
		}
	}

	if err := a.tx.Set(heldKey(f.File), nil); err != nil {
		return err
	}
	return a.putFallback(f)
}

// releaseTexts ends the hold of f. The caller stores or deletes f.
func (a *apply) releaseTexts(f *Fallback) error {
	if len(f.Held) == 0 {
		return nil
	}
	f.Held = nil
	return a.tx.Delete(heldKey(f.File))
}

// loseFallback is called when the entry f.Key leaves the trash. If that entry was not held, a held one takes its place.
func (a *apply) loseFallback(f *Fallback) error {
	if len(f.Held) == 0 || slices.Contains(f.Held, f.Key) {
		return a.deleteFallback(f)
	}
	e, there, err := getTrashed(a.tx, f.Held[0])
	if err != nil {
		return err
	}
	if !there {
		return a.deleteFallback(f)
	}

	text, err := a.peek(e.Ino)
	if err != nil {
		return err
	}
	f.Key = e.Key
	f.Bytes = text.Size
	return a.putFallback(f)
}

// releaseExchanged ends the hold of a file whose name another one has taken by an exchange. A restore on a full drive
// replaces a file in that way.
func (a *apply) releaseExchanged(file Ino) error {
	if a.tried {
		return nil
	}
	f, err := getFallback(a.tx, file)
	if err != nil || f == nil || len(f.Held) == 0 {
		return err
	}
	return a.deleteFallback(f)
}

// FailedSave is a present file whose save had a refused write.
type FailedSave struct {
	File  Inode
	Texts []HeldText // at least one; the first is from before the first refused write
}

// HeldText is a version that is no spare room.
type HeldText struct {
	Trashed
	Blocks uint64
}

// FailedSaves returns the present files whose old texts the trash holds, in the order of their inodes.
func (v *Image) FailedSaves() (list []FailedSave, err error) {
	err = scan(v.r, prefix('P'), nil, func(k, _ []byte) (bool, error) {
		s, err := v.failedSave(Ino(number(k, 2)))
		if len(s.Texts) > 0 {
			list = append(list, s)
		}
		return true, err
	})
	return list, err
}

func (v *Image) failedSave(ino Ino) (FailedSave, error) {
	file, _, err := getInode(v.r, ino)
	if err != nil || file.Nlink == 0 {
		return FailedSave{}, err
	}
	f, err := getFallback(v.r, ino)
	if err != nil || f == nil {
		return FailedSave{}, err
	}

	s := FailedSave{File: file}
	for _, key := range f.Held {
		e, there, err := getTrashed(v.r, key)
		if err != nil {
			return FailedSave{}, err
		}
		if !there {
			continue
		}
		text, _, err := getInode(v.r, e.Ino)
		if err != nil {
			return FailedSave{}, err
		}
		s.Texts = append(s.Texts, HeldText{e, text.Blocks})
	}
	return s, nil
}
