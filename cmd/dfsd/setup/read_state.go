package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cluster/people"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/copying/backup"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/systemd"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

const readyTimeout = time.Minute

// machineStateReader is the source of the state.
type machineStateReader struct {
	service      systemd.Service
	dataDir      string
	dataDirGiven bool // the user has chosen dataDir
}

// readState reads the state. It fails if a part is unknown, because the planner would take that part for absent.
func (r machineStateReader) readState(ctx context.Context) (s machineState, err error) {
	s = machineState{
		isRoot:      !r.service.User,
		dataDir:     r.dataDir,
		isMember:    peerdir.HasIdentity(r.dataDir),
		ntfyAddress: "https://ntfy.sh/dfs-" + strings.ToLower(rand.Text()),
	}
	s.running = s.isMember && peerdir.IsRunning(r.dataDir)
	s.cluster, _, _ = peerdir.Identity(r.dataDir).Cluster() // an unknown one matches no token
	s.findSwap = func(token string) *people.Swap {
		allowOther, _ := human.ParseSwitch(s.settings["allow-other"]) // the join reports a wrong value
		return FetchSwap(ctx, token, s.settings[people.User.Setting()], s.settings[people.Group.Setting()], allowOther)
	}
	s.readEnvironment()
	if !s.isMember && !r.dataDirGiven {
		s.readDataDirChoices()
	}
	if err := r.readService(ctx, &s); err != nil {
		return s, err
	}
	if s.running {
		err = s.readPeer(ctx)
	} else {
		err = s.readDataDirectory()
	}
	if err == nil {
		s.readRestoreState(ctx)
	}
	return s, err
}

func (s *machineState) readEnvironment() {
	s.host, _ = os.Hostname() // it cannot fail on Linux
	s.checkBackup = backup.Repository.CheckLocation
	s.user = strconv.Itoa(os.Geteuid())
	if me, err := user.Current(); err == nil {
		s.user = me.Username
	}
	isDefaultDir := peerconf.IsDefaultData(s.dataDir) || (s.isRoot && !s.isMember && s.dataDir == admin.MachineData)
	if !isDefaultDir || os.Getenv("DFS_DATA") != "" {
		s.dataFlag = []string{"--data", s.dataDir}
	}

	for _, program := range []string{"curl", "restic"} {
		if _, err := exec.LookPath(program); err != nil {
			s.missingPrograms = append(s.missingPrograms, program)
		}
	}
	for _, suffix := range []string{"", "_FILE", "_COMMAND"} {
		s.hasPassword = s.hasPassword || os.Getenv("RESTIC_PASSWORD"+suffix) != ""
	}
}

// readService also refuses a peer that does not run, and that the service cannot start.
func (r machineStateReader) readService(ctx context.Context, s *machineState) error {
	unit, err := r.service.Properties(ctx)
	startCommand := peerconf.StartCommand(r.dataDir)
	enabled := strings.HasPrefix(unit["UnitFileState"], "enabled")
	isOwnService := strings.Contains(startCommand, "systemctl")
	s.serviceEnabled = enabled && isOwnService
	s.lingerEnabled = r.service.Lingers()

	switch {
	case s.running:
		return nil
	case err != nil:
	case strings.HasSuffix(startCommand, " --unlock"):
		err = fault.New("setup", fault.Refused, "the peer does not run, and needs its passphrase")
	case !isOwnService && (enabled || unit["ActiveState"] == "active"):
		err = fault.New("setup", fault.Conflict, "the service belongs to another peer than that in %s", r.dataDir)
		other, _ := peerconf.ExistingData(new(pflag.FlagSet), os.LookupEnv)
		if other != "" && peerconf.HasNoPeer(other) && strings.Contains(peerconf.StartCommand(other), "systemctl") {
			return cli.Hint(err, "mount the disk of %s; if that is lost for good: dfsd service remove", other)
		}
	}
	if !s.isMember {
		startCommand += " --mount DIR (or dfsd join)"
	}
	return cli.Hint(err, "%s; then dfsd setup in another terminal", startCommand)
}

// readDataDirectory completes the state of a peer that does not run.
func (s *machineState) readDataDirectory() error {
	if err := datadir.RefuseIfHalfAside(s.dataDir); err != nil {
		return err
	}

	s.removed = wasRemoved(s.dataDir)
	sources, err := peerconf.ReadSources(s.dataDir, new(pflag.FlagSet), os.LookupEnv)
	if err != nil {
		return err
	}

	s.settings = map[string]string{}
	for name, v := range sources.Values() {
		s.settings[name] = v.Text
		if v.Source == peerconf.FromVariable {
			s.envVarNames = append(s.envVarNames, v.Where)
		}
	}
	slices.Sort(s.envVarNames)

	cfg, err := sources.Config()
	if err != nil {
		return err
	}
	s.checkMount = func(data, point string) error { return peerconf.CheckMount(data, point, false) }
	s.mount = cfg.Mount
	if s.mount == "" && !s.isMember {
		s.mount = s.freeMountPoint()
	}

	token, err := peerconf.PendingToken(s.dataDir)
	s.hasPendingToken = token != ""
	if err != nil {
		return err
	}
	_, err = s.readAccounts()
	return err
}

// freeMountPoint returns a usual mount point that hides no files, or "".
func (s *machineState) freeMountPoint() string {
	point := "/dfs"
	if !s.isRoot {
		point, _ = expandHome(peerconf.FreeMountPoint())
	}
	if !filepath.IsAbs(point) || s.checkMount(s.dataDir, point) != nil {
		return ""
	}
	return peerconf.ResolveMountPoint(point)
}

// readPeer completes the state of a peer that runs.
func (s *machineState) readPeer(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*readyTimeout)
	defer cancel()
	client := admin.NewClient(s.dataDir)
	if err := s.awaitDrive(ctx, client); err != nil {
		return err
	}
	if s.recovery != nil || s.status.Self.Removed {
		s.readOldDrive(ctx, client)
		return nil
	}
	if !s.status.Self.Unmounted {
		s.mount = s.status.Self.Mount
	}

	var doc upsocket.Settings
	if err := peerconf.UpClient(s.dataDir).PostJSON(ctx, "config", struct{}{}, &doc); err != nil {
		return err
	}
	s.settings = map[string]string{}
	for name, v := range doc.Settings {
		s.settings[name] = v.Text
	}

	s.logins, err = client.CompareLogins(ctx)
	if err != nil {
		return err
	}
	if err := s.readPeople(ctx, client); err != nil {
		return err
	}

	ids, err := s.readAccounts()
	if err != nil || !s.canAdminister() {
		return err
	}
	if err := s.readAbsentPeers(ctx, client); err != nil {
		return err
	}
	if err := s.readSchedules(ctx, client); err != nil || !s.isMultiUser() {
		return err
	}
	return s.readFolders(ctx, client, ids)
}

func (s *machineState) readSchedules(ctx context.Context, client *admin.Client) error {
	snapshots, err := client.Snapshots(ctx, "/")
	if err != nil {
		return err
	}
	for _, schedule := range snapshots.Schedules {
		if schedule.Dir == "/" {
			s.snapshotSchedule = schedule.Keep
		}
	}
	doc, err := client.Backups(ctx)
	s.backups = slices.DeleteFunc(doc.Backups, func(b admin.Backup) bool {
		return b.Path != "/" || b.EverySeconds == 0
	})
	return err
}

func (s *machineState) readFolders(ctx context.Context, client *admin.Client, ids people.IDs) error {
	names := []string{sharedFolder, trashFolder}
	for _, a := range s.accounts {
		names = append(append(names, a.folder), a.trashFolders()...)
	}
	s.folders = map[string]folderAccess{}
	if err := s.statFolders(names); err != nil {
		return err
	}
	doc, err := client.SharedFolders(ctx)
	for _, f := range doc.Folders {
		if gid := s.folders[sharedFolder].gid; f.Path == "/"+sharedFolder && f.State == admin.FolderShared {
			s.sharedFolderGroup = &sharedGroup{cmp.Or(s.logins.Groups[ids.Groups.Drive(gid)], s.rememberedGroup(gid)),
				gid}
		}
	}
	return err
}

// statFolders adds those of the names that exist to s.folders.
func (s *machineState) statFolders(names []string) error {
	for _, name := range names {
		if info, err := os.Lstat(filepath.Join(s.mount, name)); err == nil {
			s.folders[name] = newFolderAccess(info)
		} else if !errors.Is(err, fs.ErrNotExist) && !oserr.Is(err, syscall.ENOTDIR) {
			return fault.WrapKind("setup", fault.Other, err)
		}
	}
	return nil
}

// readAccounts reads the people and the groups of this machine, and returns their translation.
func (s *machineState) readAccounts() (people.IDs, error) {
	ids, err := people.ParseIDs(s.settings[people.User.Setting()], s.settings[people.Group.Setting()])
	if err != nil || !s.isMultiUser() {
		return ids, err
	}
	s.useDirectoryService = true
	users, usersErr := os.ReadFile("/etc/passwd")
	groups, groupsErr := os.ReadFile("/etc/group")
	s.accounts, s.groups = parseAccounts(ids.Local(true).Users, string(users), string(groups))
	return ids, fault.WrapKind("accounts", fault.Other, errors.Join(usersErr, groupsErr))
}

// FetchSwap compares this machine's accounts with those of the token's drive; see people.JoinerLogins. It ignores
// failures, because the join compares them again, and reports its own.
func FetchSwap(ctx context.Context, tokenText, mapUser, mapGroup string, allowOther bool) (swap *people.Swap) {
	token, tokenErr := identity.ParseToken(tokenText)
	own, err := people.JoinerLogins(mapUser, mapGroup, allowOther)
	if tokenErr != nil || err != nil || own.IsEmpty() {
		return nil
	}

	doc, err := identity.FetchAccounts(ctx, token)
	if err != nil || !errors.As(people.FindSwap(doc, own), &swap) {
		return nil
	}
	return swap
}

// parseAccounts completes logins from the texts of /etc/passwd and /etc/group.
func parseAccounts(logins []people.Login, users, groups string) (accounts []localAccount, gids map[string]uint32) {
	gids = map[string]uint32{}
	groupsOf := map[string][]uint32{}
	for line := range strings.Lines(groups) {
		if fields := strings.Split(strings.TrimSpace(line), ":"); len(fields) == 4 {
			gid, _ := strconv.ParseUint(fields[2], 10, 32) // 0 is never offered
			gids[fields[0]] = uint32(gid)
			for name := range strings.SplitSeq(fields[3], ",") {
				groupsOf[name] = append(groupsOf[name], uint32(gid))
			}
		}
	}

	for line := range strings.Lines(users) {
		fields := strings.Split(strings.TrimSpace(line), ":")
		i := slices.IndexFunc(logins, func(l people.Login) bool { return l.Name == fields[0] })
		if len(fields) != 7 || i < 0 {
			continue
		}
		gid, _ := strconv.ParseUint(fields[3], 10, 32) // a private folder gives its group no rights
		a := localAccount{
			name:     fields[0],
			folder:   fields[0],
			uid:      logins[i].Here,
			gid:      uint32(gid),
			groups:   append(groupsOf[fields[0]], uint32(gid)),
			canLogIn: !slices.Contains([]string{"nologin", "false"}, filepath.Base(fields[6])),
		}
		if alias := logins[i].Alias; strings.Trim(alias, ".") != "" {
			a.folder = alias
		}
		accounts = append(accounts, a)
	}
	return accounts, gids
}
