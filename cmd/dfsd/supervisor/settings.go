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
	"dfs/cmd/internal/peerconf"
	"dfs/net/fault"
)

// StoreFunc checks a change of settings, and writes it. The edits can undo it.
type StoreFunc func(
	*peerconf.SettingSources, peerconf.SettingsChange,
) (upsocket.ChangeOutcome, peerconf.FileEdits, error)

func (s *Supervisor) sources() (*peerconf.SettingSources, error) {
	return peerconf.ReadSources(s.cfg.Data, s.flags, os.LookupEnv)
}

func (s *Supervisor) valuesInEffect() map[string]peerconf.SettingValue {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.values
}

// howToSet returns the step that changes a setting. `dfsd config set` refuses one that a flag or variable overrides.
func (s *Supervisor) howToSet(name, value string) string {
	if from := s.valuesInEffect()[name].Source; from == peerconf.FromFlag || from == peerconf.FromVariable {
		return "start it with --" + name + "=" + value
	}
	return "dfsd config set " + name + " " + value
}

func (s *Supervisor) showSettings(context.Context, struct{}) (upsocket.Settings, error) {
	in, err := s.sources()
	return upsocket.DescribeSettings(s.valuesInEffect(), in, err), nil
}

// changeSettings stores a change and begins a reload. If that is refused, now or by the next daemon, `dfsd up` restores
// the files, because the client may be gone by then.
func (s *Supervisor) changeSettings(
	ctx context.Context, ask upsocket.ChangeRequest,
) (done upsocket.ChangeOutcome, err error) {
	s.turn.Lock()
	defer s.turn.Unlock()
	if err := s.checkCanReload(ctx); err != nil {
		return done, s.refusalError(err)
	}

	if err := checkNewName(ctx, s.cfg.Data, ask.Change.Set["name"]); err != nil {
		return done, err
	}

	in, err := s.sources()
	if err != nil {
		return done, err
	}

	done, edits, err := s.store(in, ask.Change)
	onlyCapacity := slices.Equal(ask.Change.Names(), []string{"capacity"})
	if onlyCapacity && errors.Is(err, fault.Refused) && s.hasStuckWrites(ctx) { // a flag overrides the setting
		return done, cli.Hint(fault.New("config", fault.Refused, "%s; a stop would lose writes that wait for room",
			fault.Text(err)), "make room with a new directory, which may be on the same disk: dfsctl disk add DIR:SIZE")
	}
	differs := func(name string) bool { return done.Values[name].Text != s.valuesInEffect()[name].Text }
	if err != nil || !slices.ContainsFunc(ask.Change.Names(), differs) {
		return done, err
	}
	if onlyCapacity && s.hasStuckWrites(ctx) && s.raiseCapacity(ctx, in) == nil {
		return done, nil
	}

	switch err := s.reloader.begin(ctx, ask.Reload, edits); {
	case errors.Is(err, fault.Unsupported):
		done.Restart = reloadCause(err)
	case err != nil:
		return done, s.refusalError(s.undoEdits(edits, err))
	default:
		done.Reloads = true
	}
	return done, nil
}

// hasStuckWrites reports whether the daemon has bytes that the drive does not take. They prevent a reload.
func (s *Supervisor) hasStuckWrites(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, upsocket.AnswerWithin)
	defer cancel()
	st, err := admin.NewClient(s.cfg.Data).Status(ctx)
	return err == nil && len(st.StuckFiles) > 0
}

// raiseCapacity gives the stored capacity to the running daemon, and to those that follow it after a crash.
func (s *Supervisor) raiseCapacity(ctx context.Context, in *peerconf.SettingSources) error {
	cfg, err := in.Config()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, upsocket.AnswerWithin)
	defer cancel()
	if err := admin.NewClient(s.cfg.Data).RaiseCapacity(ctx, cfg.Capacity); err != nil {
		return err
	}

	values := map[string]peerconf.SettingValue{}
	maps.Copy(values, s.valuesInEffect())
	values["capacity"] = in.Values()["capacity"]
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settings.Capacity = cfg.Capacity
	s.values = values
	return nil
}

// undoEdits undoes the edits of a change that was refused, and adds the result to the refusal.
func (s *Supervisor) undoEdits(edits peerconf.FileEdits, refused error) error {
	if len(edits) == 0 {
		return refused
	}
	result := "nothing was stored"
	next := fault.NextStep(refused)
	if err := edits.Undo(); err != nil {
		s.log.Error("the refused settings are still stored; see dfsd config", "err", err)
		result = "the old settings could not be restored"
		next = "dfsd config"
	} else if next == "" && errors.Is(refused, fault.Invalid) {
		next = "choose another value"
	}
	return cli.Hint(fault.New("reload", fault.KindOf(refused), "%s; %s", reloadCause(refused), result), "%s", next)
}

// checkNewName refuses the name of another peer, to which the cluster would add a number.
func checkNewName(ctx context.Context, data, name string) error {
	if name == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, upsocket.AnswerWithin)
	defer cancel()
	st, _ := admin.NewClient(data).Status(ctx) // the number does no harm
	for _, p := range st.Peers {
		if p.Name == name && name != st.Self.Name {
			return cli.Hint(fault.New("name", fault.Invalid, "another peer is called %s", name), "choose another one")
		}
	}
	return nil
}
