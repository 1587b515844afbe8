package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/fault"
)

const (
	credentialName = "dfs.unlock" // in the directory of systemd's credentials
	secretMax      = 1 << 20      // bytes of a key file
)

var keyLockCost = keylock.DefaultCost // a variable for tests

// unlockSecret opens the locked identity of a peer.
type unlockSecret struct {
	kind   keylock.UnlockMethod // "": there is none
	text   []byte
	source string // for messages
}

// unlockIdentity returns the key of the identity in cfg.Data, or zero if it is not locked. With prompt it asks for a
// passphrase; otherwise it reads the key file, if there is one. The identity of a new peer is locked from the start if
// either was given.
func unlockIdentity(c *cobra.Command, cfg peerconf.Config, prompt, isNewPeer bool) (key keylock.Key, err error) {
	identityDir := peerdir.Identity(cfg.Data)
	locked, err := identityDir.Locked()
	if err != nil {
		return key, err
	}

	if !locked && isNewPeer && datadir.HasPeerData(cfg.Data) {
		return key, nil // the daemon reports the missing identity; new slots would replace those that open it
	}
	if !locked && !isNewPeer {
		if prompt {
			return key,
				cli.Hint(fault.New("unlock", fault.Invalid, "the private key in %s is not locked", identityDir.Path),
					"dfsd lock --data %s", cfg.Data)
		}
		return key, nil
	}

	var secret unlockSecret
	prompter := newPassphrasePrompter(c)
	switch {
	case prompt && locked:
		secret, err = prompter.ask("passphrase: ")
	case prompt:
		secret, err = prompter.ask(newPassphrasePrompts...)
	default:
		hint := ""
		if locked {
			hint = missingKeyFileHint(identityDir, cfg.Data)
		}
		secret, err = configuredSecret(cfg.UnlockFile, hint, os.LookupEnv)
	}
	prompter.restore()

	switch {
	case err != nil:
		return key, err
	case locked && secret.kind == "":
		return key, cli.Hint(fault.New("unlock", fault.Refused,
			"the private key in %s is locked, and no passphrase was given", identityDir.Path),
			"dfsd up --data %s --unlock; a service needs --unlock-file or the credential %s", cfg.Data, credentialName)
	case locked:
		identityDir.Lock, err = openIdentity(identityDir, secret)
		if err != nil {
			return key, err
		}
		return identityDir.Lock, identityDir.Relock(true) // an interrupted "dfsd lock" may have left a part
	case secret.kind == "":
		return key, nil
	}

	key = keylock.NewKey()
	return key, identityDir.SaveSlots(keylock.Slots{}.With(key, secret.kind, secret.text, keyLockCost, time.Now()))
}

// openIdentity returns the key of a locked identity.
func openIdentity(identityDir identity.Dir, secret unlockSecret) (key keylock.Key, err error) {
	slots, err := readKeySlots(identityDir)
	if err != nil {
		return key, err
	}
	if key, err = secret.open(slots); err != nil {
		return key, cli.Hint(fault.New("unlock", fault.Refused, "%s does not open the private key in %s, which is "+
			"locked with %s", secret.source, identityDir.Path, secretKindsText(slots)),
			"try again. If nothing opens it any more: %s",
			startAnewHint)
	}
	return key, nil
}

// readKeySlots returns the slots of a locked identity.
func readKeySlots(d identity.Dir) (keylock.Slots, error) {
	slots, err := d.Slots()
	if errors.Is(err, fault.NotExist) {
		err = cli.Hint(err, "put lock.json back from a copy: nothing else opens the private key. If there is none: %s",
			startAnewHint)
	}
	return slots, err
}

// missingKeyFileHint is the next step if the key file of a locked identity is missing or empty.
func missingKeyFileHint(d identity.Dir, dataDir string) string {
	slots, err := d.Slots()
	if err == nil && slices.Contains(slots.Methods(), keylock.Passphrase) {
		return fmt.Sprintf("put its contents back, or type the passphrase: dfsd up --data %s --unlock", dataDir)
	}
	return "put its contents back from a copy, or start the service that has the credential " + credentialName +
		". If there is neither: " + startAnewHint
}

// startAnewHint is the way out if a locked peer is lost.
const startAnewHint = "remove the peer (dfsctl peer remove, on another one), " +
	"move its data directory away and join again"

func secretKindsText(slots keylock.Slots) string {
	if methods := slots.Methods(); len(methods) == 1 {
		return fmt.Sprintf("a %s", methods[0])
	}
	return "a passphrase or a key file"
}

// configuredSecret returns the secret that the service manager passes as a credential, or else the one in file, or
// none. See readKeyFile for hint.
func configuredSecret(file, hint string, env peerconf.EnvLookup) (unlockSecret, error) {
	if dir, ok := env("CREDENTIALS_DIRECTORY"); ok {
		path := filepath.Join(dir, credentialName)
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			file = path
		}
	}
	if file == "" {
		return unlockSecret{}, nil
	}
	return readKeyFile(file, hint)
}

// readKeyFile reads a key file. The hint is for a file that is missing or empty; "" if a new file will do.
func readKeyFile(file, hint string) (s unlockSecret, err error) {
	if hint == "" {
		hint = fmt.Sprintf("to make a key file: head -c 32 /dev/urandom > %s", file)
	}

	f, err := os.Open(file)
	if err != nil {
		kind := fault.Permission
		if errors.Is(err, fs.ErrNotExist) {
			kind = fault.NotExist
		}
		return s, cli.Hint(fault.New("unlock", kind, "the key file %s cannot be read (%v)", file, errors.Unwrap(err)),
			"%s", hint)
	}
	defer f.Close()

	text, err := io.ReadAll(io.LimitReader(f, secretMax+1))
	switch {
	case err != nil:
		return s, fault.WrapKind("unlock", fault.Invalid, err)
	case len(text) > secretMax:
		return s, fault.New("unlock", fault.Invalid, "the key file %s has more than %d bytes", file, secretMax)
	case len(keylock.Trim(text)) == 0:
		return s, cli.Hint(fault.New("unlock", fault.Invalid, "the key file %s is empty", file),
			"%s", hint)
	}
	return unlockSecret{kind: keylock.KeyFile, text: text, source: "the key file " + file}, nil
}
