package pin

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// The list of pins is encrypted JSON, because it has names of files.

// pinRecord is a Pin in the list. Its path need not be UTF-8.
type pinRecord struct {
	Path   []byte   `json:"path"`
	UID    uint32   `json:"uid"`
	Groups []uint32 `json:"groups"`
}

const sealLabel = "pins 1" // see crypt.LocalCipher.Seal

// loadPins returns fault.Corrupt for a damaged list.
func loadPins(file string, cipher *crypt.LocalCipher) (pins []Pin, err error) {
	what := "list of pins " + file
	sealed, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fault.Wrap(what, err)
	}

	var list []pinRecord
	text, err := cipher.Open(nil, sealed, []byte(sealLabel))
	if err != nil || json.Unmarshal(text, &list) != nil {
		return nil, fault.New(what, fault.Corrupt, "the file is damaged")
	}

	for _, s := range list {
		pins = append(pins, Pin{Path: string(s.Path), UID: s.UID, Groups: s.Groups})
	}
	return pins, nil
}

func storePins(file string, cipher *crypt.LocalCipher, pins []Pin) error {
	list := []pinRecord{}
	for _, p := range pins {
		list = append(list, pinRecord{Path: []byte(p.Path), UID: p.UID, Groups: p.Groups})
	}
	text, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return disk.Replace(filepath.Dir(file), filepath.Base(file), cipher.Seal(nil, text, []byte(sealLabel)))
}
