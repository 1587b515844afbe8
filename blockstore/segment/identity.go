package segment

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"
	"strings"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// StoreIdentity identifies a store directory. It is stored in the files ID and ID.copy.
type StoreIdentity struct {
	Store   [16]byte // random, made with the store
	Cluster [16]byte
	Owner   string // name of the owner, in its own words; "" in stores that are older than this field
}

const idName = "ID"

// idNames are the files with the identity. If one rots, it is rewritten from the other.
var idNames = []string{idName, idName + ".copy"}

func (id StoreIdentity) text() string {
	text := fmt.Sprintf("dfs block store, format 1\nstore %x\ncluster %x\nowner %s\n", id.Store, id.Cluster, id.Owner)
	return fmt.Sprintf("%ssum %08x\n", text, crc32.Checksum([]byte(text), castagnoli))
}

func parseIdentity(text string) (id StoreIdentity, err error) {
	var store, cluster []byte
	_, err = fmt.Sscanf(text, "dfs block store, format 1\nstore %x\ncluster %x\n", &store, &cluster)
	if err == nil && len(store) == len(id.Store) && len(cluster) == len(id.Cluster) {
		id = StoreIdentity{Store: [16]byte(store), Cluster: [16]byte(cluster)}
		for line := range strings.Lines(text) {
			if owner, ok := strings.CutPrefix(line, "owner "); ok {
				id.Owner = strings.TrimSuffix(owner, "\n")
			}
		}
	}
	if err != nil || text != id.text() {
		return StoreIdentity{}, fault.New("segment open", fault.Conflict, "the file %s cannot be read", idName)
	}
	return id, nil
}

// IdentityOf returns the identity of the store in dir. It returns fault.NotExist if there is none and fault.Conflict
// if it is unreadable. It changes nothing.
func IdentityOf(dir string) (StoreIdentity, error) {
	id, _, err := readIdentity(disk.Dir(dir))
	if errors.Is(err, os.ErrNotExist) {
		return id, fault.New("segment identity", fault.NotExist, "%s", dir)
	}
	return id, err
}

// HasSegments reports whether dir contains a segment.
func HasSegments(dir string) (bool, error) {
	names, err := disk.Dir(dir).Names()
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return slices.ContainsFunc(names, func(n string) bool { return strings.HasSuffix(n, segmentSuffix) }),
		disk.WrapError("segment", err)
}

// readIdentity returns the identity in the files, and the names of files to rewrite. It returns fault.Conflict if no
// file is readable or they disagree, and os.ErrNotExist if there are none.
func readIdentity(d disk.Disk) (id StoreIdentity, badFiles []string, err error) {
	found := false
	missing := 0
	for _, name := range idNames {
		text, err := readSmall(d, name)
		if errors.Is(err, os.ErrNotExist) {
			missing++
			badFiles = append(badFiles, name)
			continue
		}
		if err != nil {
			return id, nil, disk.WrapError("segment open", err)
		}

		parsed, err := parseIdentity(text)
		switch {
		case err != nil:
			badFiles = append(badFiles, name)
		case found && parsed != id:
			return id, nil, fault.New("segment open", fault.Conflict, "two identities: store %x and store %x",
				id.Store, parsed.Store)
		default:
			id = parsed
			found = true
		}
	}

	switch {
	case missing == len(idNames):
		return id, nil, os.ErrNotExist
	case !found:
		return id, nil, fault.New("segment open", fault.Conflict, "the file %s cannot be read", idName)
	}
	return id, badFiles, nil
}

// readSmall returns the first bytes of a file.
func readSmall(d disk.Disk, name string) (string, error) {
	f, err := d.Open(name, false)
	if err != nil {
		return "", err
	}
	b := make([]byte, 512)
	n := 0
	if err = f.Refresh(); err == nil { // an earlier process may have written the file without a sync
		n, err = f.ReadAt(b, 0)
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return string(b[:n]), errors.Join(err, f.Close())
}

// loadOrCreateIdentity returns the directory's identity, and gives an empty directory a new one.
func loadOrCreateIdentity(d disk.Disk, opts Options) (StoreIdentity, error) {
	id, badFiles, err := readIdentity(d)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return newIdentity(d, opts)
	// the machine stopped while the store was being made, or the files are damaged
	case errors.Is(err, fault.Conflict) && id == StoreIdentity{}:
		return newIdentity(d, opts)
	case err != nil:
		return StoreIdentity{}, err
	case opts.Owner != "" && id.Owner != "" && opts.Owner != id.Owner:
		return StoreIdentity{}, fault.New("segment open", fault.Conflict, "the store of %s, not of %s", id.Owner,
			opts.Owner)
	case opts.Store != [16]byte{} && opts.Store != id.Store:
		return StoreIdentity{}, fault.New("segment open", fault.Conflict, "store %x here, %x was expected", id.Store,
			opts.Store)
	case opts.Cluster != [16]byte{} && opts.Cluster != id.Cluster:
		return StoreIdentity{}, fault.New("segment open", fault.Conflict, "cluster %x here, %x was expected",
			id.Cluster, opts.Cluster)
	}

	if len(badFiles) > 0 {
		opts.Log.Warn("segment: rewriting damaged identity files from the intact copy", "files", badFiles)
		err = id.write(d, badFiles...)
	}
	return id, err
}

// write writes the identity to the files one after the other, so that one of them is always whole.
func (id StoreIdentity) write(d disk.Disk, names ...string) error {
	for _, name := range names {
		f, err := d.Open(name, true)
		if err != nil {
			return disk.WrapError("segment open", err)
		}
		if err = f.Truncate(0); err == nil {
			err = f.WriteAll(0, []byte(id.text()))
		}
		if err == nil {
			err = f.Sync()
		}
		err = errors.Join(err, f.Close())
		if err == nil {
			err = d.Sync()
		}
		if err != nil {
			return disk.WrapError("segment open", err)
		}
	}
	return nil
}

func newIdentity(d disk.Disk, opts Options) (StoreIdentity, error) {
	if opts.Store != [16]byte{} {
		return StoreIdentity{}, fault.New("segment open", fault.Conflict, "store %x is not here", opts.Store)
	}

	names, err := d.Names()
	if err != nil {
		return StoreIdentity{}, disk.WrapError("segment open", err)
	}
	if slices.ContainsFunc(names, func(n string) bool { return strings.HasSuffix(n, segmentSuffix) }) {
		return StoreIdentity{}, fault.New("segment open", fault.Conflict,
			"segments are here, but no file %s that can be read", idName)
	}

	id := StoreIdentity{Cluster: opts.Cluster, Owner: opts.Owner}
	if _, err := io.ReadFull(opts.Rand, id.Store[:]); err != nil {
		return StoreIdentity{}, fault.Wrap("segment open", err)
	}
	return id, id.write(d, idNames...)
}
