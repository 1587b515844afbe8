package main

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/fault"
)

func lockCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "lock",
		Short: "protect this peer's private key with a passphrase or a key file",
		Long: `Encrypt the peer's private key and the cluster secret in DATA/identity, so that its disk cannot be
read without a passphrase. You must then start the peer with "dfsd up --unlock", and a service no longer starts by
itself.

With --unlock-file, a key file unlocks the key instead, and "dfsd up" finds that file automatically. If both are set,
either one works. Run lock again to change one of them; --only removes the other, and --remove removes both. Stop the
peer before the first lock and before --remove.

Without a terminal, the command reads all of standard input. The last line is the new passphrase. The line before it
is the current one, which is optional if the key file unlocks the key. With --unlock-file or --remove, the only line
is the current passphrase.`,
		Example: "  dfsd lock\n  dfsd lock --unlock-file /media/stick/dfs.key\n  dfsd lock --remove\n" +
			`  printf '%s\n' "$PRESENT" "$NEW" | dfsd lock`,
		Args: cobra.NoArgs,
	}

	c.Flags().String("data", "", "the peer's data directory (default: the service's or the user's)")
	file := c.Flags().String("unlock-file", "", "set this key file, instead of a passphrase")
	only := c.Flags().Bool("only", false, "remove the other way to unlock the key")
	remove := c.Flags().Bool("remove", false, "store the private key unlocked again")
	c.MarkFlagsMutuallyExclusive("remove", "only")
	c.MarkFlagsMutuallyExclusive("remove", "unlock-file")

	c.RunE = func(c *cobra.Command, _ []string) error {
		dataDir, err := peerconf.ResolveData(c.Flags(), os.LookupEnv)
		if err != nil {
			return err
		}
		if !peerdir.HasIdentity(dataDir) {
			return cli.Hint(fault.New("lock", fault.NotExist, "no peer is in %s", dataDir),
				"dfsd up --unlock --data %s",
				dataDir)
		}

		change, err := newIdentityKeyLockCommand(c, dataDir)
		if err != nil {
			return err
		}
		defer change.release()
		if *remove {
			return change.removeLock()
		}
		return change.setSecret(*file, *only)
	}
	return c
}

// identityKeyLockCommand is one change of an identity's lock.
type identityKeyLockCommand struct {
	cmd               *cobra.Command
	dataDir           string
	identityDir       identity.Dir
	locked            bool
	cfg               peerconf.Config
	heldLocks         []*pidlock.Lock
	prompter          *passphrasePrompter
	currentPassphrase unlockSecret // the present passphrase, if a pipe had it together with the new one
}

func newIdentityKeyLockCommand(c *cobra.Command, dataDir string) (*identityKeyLockCommand, error) {
	l := &identityKeyLockCommand{
		cmd:         c,
		dataDir:     dataDir,
		identityDir: peerdir.Identity(dataDir),
		prompter:    newPassphrasePrompter(c),
	}
	var err error
	l.cfg, _, err = peerconf.Resolve(dataDir, pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv)
	if err != nil {
		return nil, err
	}
	l.locked, err = l.identityDir.Locked()
	if err != nil {
		return nil, err
	}
	return l, l.takeLock(filepath.Join(l.identityDir.Path, "change.lock"), "dfsd lock, once the other one has ended")
}

// takeLock takes a lock until the end of the change.
func (l *identityKeyLockCommand) takeLock(path, hint string) error {
	lock, err := pidlock.Take(path)
	if err != nil {
		l.release()
		return cli.Hint(err, "%s", hint)
	}
	l.heldLocks = append(l.heldLocks, lock)
	return nil
}

func (l *identityKeyLockCommand) release() {
	l.prompter.restore()
	for _, lock := range l.heldLocks {
		lock.Release()
	}
	l.heldLocks = nil
}

// requireStopped makes sure that no process runs the peer while the files change: it would not know their key.
func (l *identityKeyLockCommand) requireStopped() error {
	for _, name := range []string{peerconf.UpLock, peerdir.ServeLock} {
		if err := l.takeLock(filepath.Join(l.dataDir, name),
			"dfsd stop --data "+l.dataDir+", then try again"); err != nil {
			return err
		}
	}
	return nil
}

// openKey finds the key of a locked identity: with the present passphrase if a pipe had it, or else with the key file
// if that is there, or else it asks for the passphrase. It cannot ask a pipe that has ended.
func (l *identityKeyLockCommand) openKey(pipeEnded bool) (slots keylock.Slots, err error) {
	if slots, err = readKeySlots(l.identityDir); err != nil {
		return slots, err
	}
	if l.currentPassphrase.kind == "" {
		if s, err := configuredSecret(l.cfg.UnlockFile, "", os.LookupEnv); err == nil && s.kind != "" {
			l.identityDir.Lock, err = s.open(slots)
			if err == nil {
				return slots, nil
			}
		}

		switch {
		case pipeEnded:
			return slots, cli.Hint(fault.New("lock", fault.Invalid,
				"the present passphrase is missing: standard input has one line, which is the new one"),
				"write two lines: %s, then %s; or name the present key file in DFS_UNLOCK_FILE",
				presentPassphraseName, newPassphraseName)
		case l.prompter.tty != nil:
			l.currentPassphrase, err = l.prompter.ask("present passphrase: ")
		default:
			var secrets []unlockSecret
			if secrets, err = readPassphrases(l.prompter.in, presentPassphraseName); err == nil {
				l.currentPassphrase = secrets[0]
			}
		}
		if err != nil {
			return slots, err
		}
	}

	l.identityDir.Lock, err = openIdentity(l.identityDir, l.currentPassphrase)
	return slots, err
}

const presentPassphraseName, newPassphraseName = "the present passphrase", "the new passphrase"

// readPipedPassphrase reads the new passphrase from a pipe. It is the last line, and a line before it is the present
// one.
func (l *identityKeyLockCommand) readPipedPassphrase() (unlockSecret, error) {
	lineNames := []string{newPassphraseName}
	if l.locked {
		lineNames = []string{presentPassphraseName, newPassphraseName}
	}
	secrets, err := readPassphrases(l.prompter.in, lineNames...)
	if err != nil {
		return unlockSecret{}, err
	}
	if len(secrets) > 1 {
		l.currentPassphrase = secrets[0]
	}
	return secrets[len(secrets)-1], nil
}

const noStartWarning = `warning: with only a passphrase, the service will not start by itself. After each reboot,
this peer stays off until somebody types "dfsd up --unlock". A key file avoids that: dfsd lock --unlock-file FILE
`

// setSecret adds or changes a way to open the key, and locks the identity if it is not locked yet.
func (l *identityKeyLockCommand) setSecret(file string, removeOthers bool) (err error) {
	if file == "" && (!l.locked || removeOthers) {
		fmt.Fprint(l.cmd.ErrOrStderr(), noStartWarning)
	}
	if !l.locked {
		if err := l.requireStopped(); err != nil {
			return err
		}
	}

	var secret unlockSecret
	if file != "" {
		if file, err = filepath.Abs(file); err == nil {
			err = checkKeyLocation(l.cfg, file, false)
		}
		if err == nil {
			secret, err = readKeyFile(file, "")
		}
	} else if l.prompter.tty == nil {
		secret, err = l.readPipedPassphrase()
	}
	if err != nil {
		return err
	}

	var slots keylock.Slots
	if l.locked {
		slots, err = l.openKey(secret.kind == keylock.Passphrase)
	} else {
		l.identityDir.Lock = keylock.NewKey()
	}
	if err == nil && secret.kind == "" {
		secret, err = l.prompter.ask(newPassphrasePrompts...)
	}
	l.prompter.restore()
	if err != nil {
		return err
	}

	summary := secretChangeText(slots, secret)
	if removeOthers {
		slots = keylock.Slots{}
	}
	slots = slots.With(l.identityDir.Lock, secret.kind, secret.text, keyLockCost, time.Now())

	// The slots are saved first: files that are encrypted with an unsaved key could never be opened.
	if err := l.identityDir.SaveSlots(slots); err != nil {
		return err
	}
	if !l.locked {
		if err := l.identityDir.Relock(true); err != nil {
			return err
		}
	}

	if secret.kind == keylock.KeyFile || removeOthers {
		if err := l.rememberKeyFile(file); err != nil {
			return err
		}
	}

	fmt.Fprintf(l.cmd.OutOrStdout(), "%s: the private key in %s is locked with %s\nto start the peer: %s\n", summary,
		l.identityDir.Path, secretKindsText(slots), peerconf.StartCommand(l.dataDir))
	l.warnOfOldDrives()
	return nil
}

// warnOfOldDrives names the drives that were put aside without a lock. They often have the same files.
func (l *identityKeyLockCommand) warnOfOldDrives() {
	for _, old := range datadir.OldDrivesIn(l.dataDir) {
		if locked, _ := peerdir.Identity(old).Locked(); !locked && peerdir.HasIdentity(old) {
			fmt.Fprintf(l.cmd.ErrOrStderr(), "warning: a thief could still read the files of an old drive; "+
				"to lock that too: dfsd lock --data %s\n", cli.ShellQuote(old))
		}
	}
}

func (l *identityKeyLockCommand) removeLock() error {
	if !l.locked {
		return cli.Hint(fault.New("lock", fault.Invalid, "the private key in %s is not locked", l.identityDir.Path),
			"dfsd lock --data %s", l.dataDir)
	}
	if err := l.requireStopped(); err != nil {
		return err
	}
	if _, err := l.openKey(false); err != nil {
		return err
	}

	l.prompter.restore()
	if err := l.identityDir.Relock(false); err != nil {
		return err
	}
	if err := l.rememberKeyFile(""); err != nil {
		return err
	}
	fmt.Fprintf(l.cmd.OutOrStdout(), "the private key in %s is not locked any more\n",
		cli.Printable(l.identityDir.Path))
	return nil
}

// rememberKeyFile makes the next starts use a key file; "" means none.
func (l *identityKeyLockCommand) rememberKeyFile(file string) error {
	const name = "unlock-file"
	flags, err := peerconf.RememberedFlags(l.dataDir)
	if err != nil {
		return err
	}

	delete(flags, name)
	if file != "" {
		flags[name] = file
	}
	if err := peerconf.RememberFlags(l.dataDir, flags); err != nil {
		return err
	}

	// The environment and dfsd.toml override the remembered flags, and may still name another key file.
	effective, _, err := peerconf.Resolve(l.dataDir, pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv)
	if err == nil && effective.UnlockFile != file {
		fmt.Fprintf(l.cmd.OutOrStdout(), "change %s in dfsd.toml or in the environment, which say %s\n", name,
			effective.UnlockFile)
	}
	return err
}
