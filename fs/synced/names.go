package synced

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"dfs/fs/meta"
)

// StateDir is the directory in the local folder that has the base and the old versions. No name that begins like it
// travels. The other such names consist of StateDir, a dash, and:
//
//	ID.marker              the directory of the marker in the drive's folder
//	ID                     the marker itself
//	ID NONCE               a draft, which has never had a user's name
//	ID NONCE.conflict-N    also a draft, which the mount has rescued after a lost connection
//	ID NONCE TAG TAG.NAME  a staged file, which is about to become NAME, or was NAME. The tags begin both hashes
const StateDir = ".dfs-sync"

const (
	basePath      = StateDir + "/base"
	oldDir        = StateDir + "/old"
	gitIgnorePath = StateDir + "/" + gitIgnoreName
	tagBytes      = 6
)

var (
	validID      = regexp.MustCompile(`^[0-9a-f]{8}$`)
	leftoverName = regexp.MustCompile(`(?s)^\.dfs-sync-[0-9a-f]{16}(?:([0-9a-f]{12})([0-9a-f]{12})\.(.+))?$`)
	rescuedDraft = regexp.MustCompile(`^\.dfs-sync-[0-9a-f]{16}\.conflict-[0-9]+$`)
	conflictName = regexp.MustCompile(`\.conflict-[0-9]+(\.[^.]*)?$`)
)

// NewID returns the id for a new pair.
func NewID() string {
	var id [4]byte
	rand.Read(id[:])
	return hex.EncodeToString(id[:])
}

// ownPrefix begins the names of this pair's marker, drafts and staged files.
func (p *FolderPair) ownPrefix() string { return StateDir + "-" + cmp.Or(p.notes.ID, p.opts.ID) }

// draftPath returns a new name beside a file.
func (p *FolderPair) draftPath(original string) string {
	return join(path.Dir(original), fmt.Sprintf("%s%08x", p.ownPrefix(), p.tempNameCounter.Add(1)))
}

// stagedPath returns a new name beside a file, which tells the two contents that need no conflict copy.
func (p *FolderPair) stagedPath(original string, old, next fileHash) string {
	return appendShortened(p.draftPath(original)+old.tag()+next.tag()+".", path.Base(original))
}

// ownsTempFile reports whether a name is a draft or a staged file of this pair.
func (p *FolderPair) ownsTempFile(name string) bool {
	return strings.HasPrefix(name, p.ownPrefix()) && (leftoverName.MatchString(name) || rescuedDraft.MatchString(name))
}

// parseStaged undoes stagedPath. A draft has no tags.
func parseStaged(staged string) (original string, tags []string) {
	m := leftoverName.FindStringSubmatch(path.Base(staged))
	if m == nil || m[3] == "" {
		return "", nil
	}
	return join(path.Dir(staged), m[3]), m[1:3]
}

// appendShortened appends as much of a name to a path as fits into its last element, and keeps the extension.
func appendShortened(prefix, name string) string {
	room := meta.NameMax - len(path.Base(prefix))
	if len(name) <= room {
		return prefix + name
	}
	ext := path.Ext(name)
	if len(ext) > room/2 {
		ext = ""
	}
	return prefix + strings.ToValidUTF8(name[:room-len(ext)], "_") + ext
}

// join is path.Join for clean paths.
func join(dir, name string) string {
	if dir == "." {
		return name
	}
	return dir + "/" + name
}

func isOutside(clean string) bool { return path.IsAbs(clean) || strings.HasPrefix(clean+"/", "../") }

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
