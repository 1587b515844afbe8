package recovery

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/cluster/raft"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// A peer from an epoch before a recovery has its own log and state, which may contain data that no other peer has. It
// can become a member of the recovered cluster on request (RequestRejoin), or by itself (Follow). Its log, state and
// journal are then moved aside unchanged, and the peer continues like one that has lost its log. Its blocks stay in
// place, because the recovered state names most of them. No block is swept while a moved log exists, because that log
// may name the others.

const (
	rejoinRequestFile = "rejoin.json"
	rejoinedFile      = "rejoined.json"
	asideDir          = "aside"
)

// asideParts are the directories that are moved aside.
var asideParts = []string{"log", "state", "checkpoint", "journal"}

// rejoinRequest is a request to rejoin.
type rejoinRequest struct {
	Schema int           `json:"schema"`
	To     cluster.Epoch `json:"to"`
	Aside  string        `json:"aside"`          // directory below aside/
	Same   bool          `json:"same,omitempty"` // the epoch stays, and only the history differs

	ByItself bool `json:"by_itself,omitempty"` // no person has asked
}

// rejoinRecord is the content of rejoinedFile. It describes the last rejoin, and stays when a person undoes that.
type rejoinRecord struct {
	Schema   int           `json:"schema"`
	To       cluster.Epoch `json:"to"`
	Highest  uint64        `json:"highest"` // the number of the latest epoch that this peer has been in
	ByItself bool          `json:"by_itself,omitempty"`
}

// RequestRejoin makes the next start of the peer in data move its log aside, and join the cluster in the epoch to. It
// returns the directory to which the log will be moved.
func RequestRejoin(data string, from, to cluster.Epoch) (aside string, err error) {
	return requestRejoin(data, from, to, false)
}

func requestRejoin(data string, from, to cluster.Epoch, automatic bool) (aside string, err error) {
	req := rejoinRequest{
		Schema:   1,
		To:       to,
		Same:     from.Same(to),
		ByItself: automatic,
		Aside:    "epoch-" + from.String() + "-" + time.Now().UTC().Format("20060102T150405"),
	}
	return filepath.Join(data, asideDir, req.Aside), writeJSONFile(data, rejoinRequestFile, req)
}

// AsideDirs returns the directories in data that contain logs and states moved aside.
func AsideDirs(data string) (dirs []string) {
	entries, _ := os.ReadDir(filepath.Join(data, asideDir)) // usually there are none
	for _, e := range entries {
		if e.IsDir() {
			dirs = append(dirs, filepath.Join(data, asideDir, e.Name()))
		}
	}
	return dirs
}

// Rejoiner is the stopped peer that is to rejoin.
type Rejoiner struct {
	Data string
	Lock keylock.Key           // of the identity; zero if it is not locked
	Lost func(why error) error // records that the peer has no log and must be admitted again
	Log  *slog.Logger
}

// Finish carries out the request, if there is one. After an error, the next start must continue.
func (r *Rejoiner) Finish() (done bool, err error) {
	text, err := os.ReadFile(filepath.Join(r.Data, rejoinRequestFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, oserr.Wrap("rejoin", err)
	}

	var req rejoinRequest
	if err := json.Unmarshal(text, &req); err != nil || req.Aside == "" || strings.ContainsAny(req.Aside, `/\`) {
		return false, fault.New("rejoin", fault.Corrupt, "%s cannot be read", filepath.Join(r.Data, rejoinRequestFile))
	}

	id, err := identity.Dir{Path: filepath.Join(r.Data, "identity"), Lock: r.Lock}.Load(nil)
	if err != nil {
		return false, err
	}

	var lastRecord rejoinRecord
	_ = readJSONFile(r.Data, rejoinedFile, &lastRecord) // a damaged one is replaced
	record := rejoinRecord{
		Schema:   1,
		To:       req.To,
		Highest:  max(lastRecord.Highest, id.Epoch.Number, req.To.Number),
		ByItself: req.ByItself,
	}
	if err := writeJSONFile(r.Data, rejoinedFile, record); err != nil {
		return false, err
	}

	asidePath := filepath.Join(r.Data, asideDir, req.Aside)

	// If the identity has the new epoch already, an interrupted start has moved everything.
	if req.Same || !id.Epoch.Same(req.To) {
		if err := r.putAside(asidePath, id); err != nil {
			return false, err
		}
	}

	why := fault.New("log", fault.Other, "the cluster has gone on without this peer; its old history is in %s",
		asidePath)
	if err := r.Lost(why); err != nil {
		return false, err
	}
	if err := identity.SaveEpoch(filepath.Join(r.Data, "identity"), req.To); err != nil {
		return false, err
	}

	r.Log.Warn("this peer rejoins the recovered cluster", "epoch", req.To, "aside", asidePath)
	if err := disk.RemoveSynced(filepath.Join(r.Data, rejoinRequestFile)); err != nil {
		return false, oserr.Wrap("rejoin", err)
	}
	return true, nil
}

// putAside moves the remaining parts, and creates an empty log with the same owner.
func (r *Rejoiner) putAside(asidePath string, id *identity.Identity) error {
	if err := disk.MkdirAll(asidePath); err != nil {
		return oserr.Wrap("rejoin", err)
	}

	for _, part := range asideParts {
		from := filepath.Join(r.Data, part)
		to := filepath.Join(asidePath, part)
		if _, err := os.Lstat(to); err == nil {
			continue // an earlier start moved it
		}
		if err := disk.Rename(from, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return oserr.Wrap("rejoin", err)
		}
	}

	if err := identity.SaveEpoch(asidePath, id.Epoch); err != nil { // with the epoch, everything could be moved back
		return err
	}
	for _, dir := range []string{asidePath, r.Data} {
		if err := disk.Dir(dir).Sync(); err != nil {
			return disk.WrapError("rejoin", err)
		}
	}

	empty, err := raft.OpenSurvivor(filepath.Join(r.Data, "log"), id.Cluster.String(), id.ID(), nil)
	if err != nil {
		return err
	}
	return empty.Close()
}
