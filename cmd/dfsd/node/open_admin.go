package node

import (
	"os"

	"dfs/cluster/member"
	"dfs/cluster/roster"
	"dfs/cmd/dfsd/driveadmin"
	"dfs/cmd/dfsd/driveadmin/history"
	"dfs/cmd/dfsd/planehost"
	"dfs/cmd/dfsd/transfer"
	"dfs/fs/pin"
)

// openAdmin creates the parts that answer requests, and the host of the control plane.
func (n *Node) openAdmin() (err error) {
	addresses := roster.AddressBook{Own: n.ownAddrs, Roster: n.roster, Net: n.net}
	n.BeaconService = member.NewBeaconService(n.id, n.cfg.name(), addresses, n.cfg.Trackers, n.cfg.NoBeacon)
	n.Admitter = &member.Admitter{
		ID:        n.id,
		State:     n.store.Client,
		Roster:    n.roster,
		Members:   n.Membership,
		Levels:    n.levels,
		Net:       n.net,
		Addresses: addresses,
	}
	n.MaintenanceService = &member.MaintenanceService{
		Members:  n.Membership,
		Absences: n.absences,
		Holdings: n.Membership.Holdings,
		Levels:   n.store.Machine,
		Copying:  func() *float64 { _, left := n.repairs.Progress.Estimate(); return left },
	}

	n.RebalanceAdminService = &driveadmin.RebalanceAdminService{Store: n.store, Jobs: n.rewrites}
	n.EncryptionAdminService = &driveadmin.EncryptionAdminService{
		ID:     n.id,
		Store:  n.store,
		Jobs:   n.rewrites,
		Roster: n.roster,
		Rate:   n.cfg.RepairRate,
	}
	n.FileAdminService = &driveadmin.FileAdminService{
		ID:          n.id,
		Store:       n.store,
		Machine:     n.store.Machine,
		Roster:      n.roster,
		Net:         n.net,
		Pool:        n.pool,
		Upkeep:      n.upkeep,
		Session:     &n.session,
		Flushes:     n.SnapshotService.Flushes,
		Logs:        n.logWaiter,
		Stores:      cyclicDependencyProxy{n},
		Rewrites:    n.rewrites,
		IDs:         n.cfg.IDs,
		Register:    &driveadmin.UIDRegisterFile{Dir: n.data.Path, Cipher: n.data.Cipher, Log: n.log},
		FS:          n.mounted.FS,
		Delegations: n.mounted.Delegations,
		Recall:      n.mounted.Recalls.Recall,
	}
	n.RestoreService = &history.RestoreService{
		Store:       n.store,
		Roster:      n.roster,
		Flushes:     n.SnapshotService.Flushes,
		Mounts:      n.FileAdminService,
		IDs:         n.cfg.IDs,
		UIDRegistry: n.FileAdminService.Register.Get,
		FS:          n.mounted.FS,
	}

	pins := pin.Open(pin.Options{
		File:      n.data.PartPath("pins"),
		Cipher:    n.data.Cipher,
		Cache:     n.cache,
		Touched:   &n.store.Touched,
		View:      n.store.NewestFullView,
		RightsOf:  n.FileAdminService.PinRights,
		Fetch:     n.mounted.Blocks.Fetch,
		SaveState: n.store.Group.SaveCommit,
		Log:       n.log,
	})
	n.mounted.Blocks.Pins = pins
	n.CachePinService = &driveadmin.CachePinService{
		Files:   n.FileAdminService,
		Mounted: n.mounted,
		Cache:   n.cache,
		Pins:    pins,
	}

	n.plane, err = planehost.New(planehost.Deps{
		ID:        n.id,
		Data:      n.data,
		Log:       n.log,
		State:     n.store.Client,
		Roster:    n.roster,
		Net:       n.net,
		Leading:   &n.leading,
		At:        n.FileAdminService.WithInode,
		Mount:     n.mounted,
		Mounts:    n.cfg.Mount != "",
		NoSidecar: n.cfg.NoSidecar,
	})
	if err != nil {
		return err
	}

	n.UserAccountExchange = &driveadmin.UserAccountExchange{
		Store:     n.store,
		Roster:    n.roster,
		Net:       n.net,
		IDs:       n.cfg.IDs,
		Events:    n.events,
		Register:  n.FileAdminService.Register,
		Everybody: n.cfg.AllowOther || os.Geteuid() == 0,
	}
	n.SentAlertExchange = &driveadmin.SentAlertExchange{
		Roster:   n.roster,
		Net:      n.net,
		Data:     n.data.Path,
		Receipts: n.cfg.Receipts,
	}
	n.MountLoadReporter = &driveadmin.MountLoadReporter{
		Roster:   n.roster,
		Net:      n.net,
		IDs:      n.cfg.IDs,
		Register: n.FileAdminService.Register,
		Sample:   n.mounted.SampleLoad,
		TaskIDs:  n.plane.TasksByProcess,
	}
	n.FileService = transfer.New(n.mounted)
	n.mounted.FindPerson = n.findPerson

	n.ClusterStatusReporter = &driveadmin.ClusterStatusReporter{
		Name:         n.cfg.name(),
		ID:           n.id,
		Data:         n.data,
		Store:        n.store,
		OwnLog:       n.logRepairer,
		Roster:       n.roster,
		Members:      n.Membership,
		Net:          n.net,
		Addresses:    addresses,
		Levels:       n.levels,
		Keys:         n.keys,
		Pool:         n.pool,
		Upkeep:       n.upkeep,
		Mounted:      n.mounted,
		Plane:        n.plane,
		Snapshotter:  n.SnapshotService,
		Pinner:       n.CachePinService,
		Rewrites:     n.rewrites,
		Balancer:     n.RebalanceAdminService,
		Holdings:     n.Membership.Holdings,
		Absences:     n.absences,
		Repairs:      n.repairs,
		Registry:     n.PlanRegistry,
		Encrypter:    n.EncryptionAdminService,
		Epochs:       n.epochs,
		Started:      &n.started,
		AwaitsFloor:  &n.awaitsFloor,
		Clocks:       &driveadmin.ClockSkewMonitor{Net: n.net, Now: n.cfg.Machine.Now},
		Logins:       n.UserAccountExchange,
		RefreshHints: cyclicDependencyProxy{n}.refreshPresence,
	}
	n.retirement = &driveadmin.RetirementService{
		Members:     n.Membership,
		Maintenance: n.MaintenanceService,
		Status:      n.ClusterStatusReporter,
		Backups:     n.PlanRegistry,
		Tasks:       n.plane,
	}
	return nil
}
