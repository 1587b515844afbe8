package supervisor

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

// SaveSettingsFunc checks a change of settings, and writes it. The edits can undo it.
type SaveSettingsFunc func(
	*peerconf.SettingSources, peerconf.SettingsChange,
) (upsocket.SettingsChangeOutcome, peerconf.FileEdits, error)

func (s *Supervisor) sources() (*peerconf.SettingSources, error) {
	return peerconf.ReadSources(s.cfg.Data, s.flags, os.LookupEnv)
}

func (s *Supervisor) valuesInEffect() map[string]peerconf.SettingValue {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.settingValues
}

// howToSet returns the step that changes a setting. `dfsd config set` refuses one that a flag or variable overrides.
func (s *Supervisor) howToSet(name, value string) string {
	if from := s.valuesInEffect()[name].Source; from == peerconf.FromFlag || from == peerconf.FromVariable {
		return "start it with --" + name + "=" + value
	}
	return "dfsd config set " + name + " " + value
}

func (s *Supervisor) showSettings(context.Context, struct{}) (upsocket.Settings, error) {
	sources, err := s.sources()
	return upsocket.DescribeSettings(s.valuesInEffect(), sources, err), nil
}

// changeSettings stores a change and begins a reload. If that is refused, now or by the next daemon, `dfsd up` restores
// the files, because the client may be gone by then.
func (s *Supervisor) changeSettings(
	ctx context.Context, req upsocket.SettingsChangeRequest,
) (outcome upsocket.SettingsChangeOutcome, err error) {
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	if err := s.checkCanReload(ctx); err != nil {
		return outcome, s.refusalError(err)
	}

	if err := checkNewName(ctx, s.cfg.Data, req.Change.Set["name"]); err != nil {
		return outcome, err
	}

	sources, err := s.sources()
	if err != nil {
		return outcome, err
	}

	outcome, edits, err := s.saveSettings(sources, req.Change)
	onlyCapacity := slices.Equal(req.Change.Names(), []string{"capacity"})
	if onlyCapacity && errors.Is(err, fault.Refused) && s.hasStuckWrites(ctx) { // a flag overrides the setting
		return outcome, cli.Hint(fault.New("config", fault.Refused,
			"%s; a stop would lose writes that wait for free space", fault.Text(err)),
			"add capacity with a new directory, which may be on the same disk: dfsctl disk add DIR:SIZE")
	}
	differs := func(name string) bool { return outcome.Values[name].Text != s.valuesInEffect()[name].Text }
	if err != nil || !slices.ContainsFunc(req.Change.Names(), differs) {
		return outcome, err
	}
	if onlyCapacity && s.hasStuckWrites(ctx) && s.raiseCapacity(ctx, sources) == nil {
		return outcome, nil
	}
	if s.applyTaskLimits(ctx, req.Change.Names()) {
		return outcome, nil
	}

	outcome.Jobs, err = s.reloader.begin(ctx, req.Reload, edits)
	switch {
	case errors.Is(err, fault.Unsupported):
		outcome.Restart = upsocket.Cause(err)
	case err != nil:
		return outcome, s.refusalError(s.undoEdits(edits, err))
	default:
		outcome.Reloads = true
	}
	return outcome, nil
}

// hasStuckWrites reports whether the daemon has bytes that the drive does not take. They prevent a reload.
func (s *Supervisor) hasStuckWrites(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, upsocket.RequestTimeout)
	defer cancel()
	st, err := admin.NewClient(s.cfg.Data).Status(ctx)
	return err == nil && len(st.StuckFiles) > 0
}

// raiseCapacity gives the stored capacity to the running daemon, and to those that follow it after a crash.
func (s *Supervisor) raiseCapacity(ctx context.Context, sources *peerconf.SettingSources) error {
	cfg, err := sources.Config()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, upsocket.RequestTimeout)
	defer cancel()
	if err := admin.NewClient(s.cfg.Data).RaiseCapacity(ctx, cfg.Capacity); err != nil {
		return err
	}

	values := map[string]peerconf.SettingValue{}
	maps.Copy(values, s.valuesInEffect())
	values["capacity"] = sources.Values()["capacity"]
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settings.Capacity = cfg.Capacity
	s.settingValues = values
	return nil
}

// undoEdits undoes the edits of a change that was refused, and adds the result to the refusal.
func (s *Supervisor) undoEdits(edits peerconf.FileEdits, refusal error) error {
	if len(edits) == 0 {
		return refusal
	}
	result := "nothing was stored"
	next := fault.NextStep(refusal)
	if err := edits.Undo(); err != nil {
		s.log.Error("the refused settings are still stored; see dfsd config", "err", err)
		result = "the old settings could not be restored"
		next = "dfsd config"
	} else if next == "" && errors.Is(refusal, fault.Invalid) {
		next = "choose another value"
	}
	return cli.Hint(fault.New("reload", fault.KindOf(refusal), "%s; %s", upsocket.Cause(refusal), result), "%s", next)
}

// checkNewName refuses the name of another peer, to which the cluster would add a number.
func checkNewName(ctx context.Context, data, name string) error {
	if name == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, upsocket.RequestTimeout)
	defer cancel()
	st, _ := admin.NewClient(data).Status(ctx) // the number does no harm
	for _, p := range st.Peers {
		if p.Name == name && name != st.Self.Name {
			return cli.Hint(fault.New("name", fault.Invalid, "another peer is called %s", name), "choose another one")
		}
	}
	return nil
}
