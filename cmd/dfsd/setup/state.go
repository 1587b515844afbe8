package setup

import (
	"fmt"

	"dfs/cluster/admin"
	"dfs/cluster/identity"
	"dfs/cluster/people"
	"dfs/cmd/internal/copying/backup"
)

// Folders at the top of the drive.
const (
	sharedFolder = "shared"
	trashFolder  = ".Trash" // of desktops, as the Trash specification of freedesktop.org names it
)

// machineState is all that the planner knows. Numbers of users and groups are those of this machine.
type machineState struct {
	isRoot   bool     // root runs setup
	user     string   // the name or number of the account that does
	dataDir  string   // the data directory
	dataFlag []string // names it for other commands; nil if they find it by themselves
	mount    string   // the present mount point; before the first start, a free one

	host           string             // the machine's name
	dataDirChoices []dataDirCandidate // for the data of a new peer, the usual one first; nil: the user has named one
	oldDataDirs    []string           // with dataDirChoices: the data directories of members that do not run

	untrustedDirs []string // those of oldDataDirs that another user may have planted

	checkMount  func(data, point string) error  // for a new peer
	findSwap    func(token string) *people.Swap // likewise; nil if there is none, or no member tells
	checkData   func(data string, typed bool) error
	checkBackup func(to backup.Repository, own ...string) error

	cluster           identity.ClusterID
	isMember, running bool
	hasPendingToken   bool     // an earlier run has left a token
	serviceEnabled    bool     // the service starts by itself
	lingerEnabled     bool     // also without a login
	envVarNames       []string // names of the DFS_* variables that `dfsd service install` would store
	missingPrograms   []string // programs that are not installed
	hasPassword       bool     // restic's variables have one
	ntfyAddress       string   // a new secret address for alerts

	backupRestorePreconditions
	formerMemberState

	accounts []localAccount
	groups   map[string]uint32

	useDirectoryService bool // further names may be looked up; see directory.go

	// The rest is known only while the peer runs.
	status            admin.Status
	settings          map[string]string
	logins            admin.Logins
	unreservedIDs     []admin.Person          // no account of this machine has their numbers
	knownSince        map[string]int64        // admin.Person.Since, by the names of users of this machine
	folders           map[string]folderAccess // those that setup would create
	sharedFolderGroup *sharedGroup            // nil: sharedFolder is not shared
	snapshotSchedule  string                  // the schedule of the whole drive; "": none
	backups           []admin.Backup          // the schedules of the whole drive, of all peers
	absentPeers       []admin.Removal         // previews for the machines that should be on, and are away
	taskNote          string                  // why tasks do not run here; only for the summary
	// not nil: the drive lacks its voters, and only the status is known
	recovery *admin.Recovery
	// with recovery: another machine has recovered it, and a person must decide
	rejoin *admin.Rejoin
}

type localAccount struct {
	name                 string
	folder               string // the person's name on the drive
	uid, gid             uint32
	groups               []uint32
	canLogIn             bool
	fromDirectoryService bool // it is from findPerson, so machineState.folders may lack its folders
}

// trashFolders returns the folders that the account's desktop tries, in their order.
func (a localAccount) trashFolders() []string {
	return []string{fmt.Sprint(trashFolder, "/", a.uid), fmt.Sprint(trashFolder, "-", a.uid)}
}

type folderAccess struct {
	isDir           bool
	uid, gid        uint32
	worldSearchable bool // everybody may enter it
}

type sharedGroup struct {
	name string // "": unknown
	gid  uint32
}

func (s machineState) self() admin.PeerStatus {
	for _, p := range s.status.Peers {
		if p.ID == s.status.Self.ID {
			return p
		}
	}
	return admin.PeerStatus{}
}

// canAdminister reports whether commands on this machine can change the drive as a whole.
func (s machineState) canAdminister() bool {
	return s.mount != "" && (!s.running || s.self().Role == "admin")
}

// isMultiUser reports whether other accounts than the peer's own can use the drive.
func (s machineState) isMultiUser() bool { return s.isRoot && (!s.running || s.status.Self.ByRoot) }
