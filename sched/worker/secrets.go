package worker

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/net/bytetext"
	"dfs/net/fault"
	"dfs/sched/plane"
)

// Secret has the parts of a confidential task that must not enter the log. Only the submitting peer knows them.
type Secret struct {
	Spec       plane.Spec
	Program    []byte
	Checkpoint []byte        `json:"Kept"` // the newest one; "Kept" is its name in stored files
	Ending     *plane.Ending // of the last attempt that ended by itself
}

// secretJSON is the stored form of a Secret. It uses bytetext, because arguments, variables and paths may not be UTF-8.
type secretJSON struct {
	secretFields
	Spec struct {
		plane.Spec
		Command, Env, Reads bytetext.BinarySafeStrings
		Dir, Mount, Out     bytetext.Text
	}
}

type secretFields Secret // without methods

// MarshalJSON implements json.Marshaler.
func (s Secret) MarshalJSON() ([]byte, error) {
	stored := secretJSON{secretFields: secretFields(s)}
	spec := &stored.Spec
	spec.Spec = s.Spec
	spec.Command = s.Spec.Command
	spec.Env = s.Spec.Env
	spec.Reads = s.Spec.Reads
	spec.Dir = bytetext.Text(s.Spec.Dir)
	spec.Mount = bytetext.Text(s.Spec.Mount)
	spec.Out = bytetext.Text(s.Spec.Out)
	return json.Marshal(stored)
}

// UnmarshalJSON implements json.Unmarshaler.
func (s *Secret) UnmarshalJSON(b []byte) error {
	var stored secretJSON
	err := json.Unmarshal(b, &stored)
	spec := &stored.Spec
	spec.Spec.Command = spec.Command
	spec.Spec.Env = spec.Env
	spec.Spec.Reads = spec.Reads
	spec.Spec.Dir = string(spec.Dir)
	spec.Spec.Mount = string(spec.Mount)
	spec.Spec.Out = string(spec.Out)
	*s = Secret(stored.secretFields)
	s.Spec = spec.Spec
	return err
}

func (w *Worker) secretPath(name string) string {
	return filepath.Join(w.opts.Dir, "private", filepath.Base(name))
}

// SaveSecret stores s on this peer, and returns its name for the log.
func (w *Worker) SaveSecret(s Secret) (name string, err error) {
	name = rand.Text()
	if err := os.MkdirAll(filepath.Dir(w.secretPath(name)), 0o700); err != nil {
		return "", fault.WrapKind("confidential task", fault.Other, err)
	}
	return name, w.writeSecret(name, s)
}

// Secret returns the secret with a name. fault.NotExist: it is not on this peer.
func (w *Worker) Secret(name string) (s Secret, err error) {
	b, err := os.ReadFile(w.secretPath(name))
	if errors.Is(err, fs.ErrNotExist) {
		return s, fault.New("confidential task", fault.NotExist, "this peer does not know what it is")
	}

	if err == nil && len(b) > 0 && b[0] == secretMark {
		var cipher *crypt.LocalCipher
		if cipher, err = w.opts.Cipher(context.Background()); err == nil {
			b, err = cipher.Open(nil, b[1:], secretAssocData(name))
		}
	}
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	return s, fault.WrapKind("confidential task", fault.Corrupt, err)
}

// DeleteSecret removes the secret with a name.
func (w *Worker) DeleteSecret(name string) {
	w.secretsMu.RLock()
	defer w.secretsMu.RUnlock()
	os.Remove(w.secretPath(name))
}

// SecretsOlderThan returns the names of secrets that are older than age.
func (w *Worker) SecretsOlderThan(age time.Duration) (names []string) {
	entries, _ := os.ReadDir(filepath.Dir(w.secretPath("x"))) // the directory may not exist
	for _, e := range entries {
		if i, err := e.Info(); err == nil && time.Since(i.ModTime()) > age {
			names = append(names, e.Name())
		}
	}
	return names
}

// writeSecret replaces the whole file, so that a crash leaves the old or the new one.
func (w *Worker) writeSecret(name string, s Secret) error {
	b, err := json.Marshal(s)
	if err != nil {
		return fault.WrapKind("confidential task", fault.Invalid, err)
	}

	cipher, err := w.opts.Cipher(context.Background())
	if err != nil {
		return err
	}

	w.secretsMu.RLock()
	defer w.secretsMu.RUnlock()
	return w.storeSecret(name, b, cipher)
}

// storeSecret writes the file of a secret whose JSON is b. The caller holds w.secretsMu.
func (w *Worker) storeSecret(name string, b []byte, cipher *crypt.LocalCipher) error {
	if cipher.Enabled() {
		b = cipher.Seal([]byte{secretMark}, b, secretAssocData(name))
	}
	return disk.Replace(filepath.Dir(w.secretPath(name)), filepath.Base(w.secretPath(name)), b)
}

// secretMark is the first byte of an encrypted secret. An unencrypted secret begins with "{".
const secretMark = 1

// secretAssocData returns the associated data of an encrypted secret.
func secretAssocData(name string) []byte { return []byte("private " + filepath.Base(name)) }

// loadSecret completes the job of a confidential task from its secret.
func (w *Worker) loadSecret(job *Job) error {
	s, err := w.Secret(job.Task.Private)
	if err != nil {
		return err
	}

	if s.Spec.NoSandbox != job.Task.NoSandbox { // any peer can submit a task with the name of a secret
		return fault.New("confidential task", fault.Refused, "the log has another mode than was submitted")
	}

	job.Task.Spec = job.Task.WithSecret(s.Spec)
	job.Program = s.Program
	job.Restored = s.Checkpoint
	return nil
}

// saveSecretCheckpoint stores a checkpoint of a confidential task.
func (w *Worker) saveSecretCheckpoint(secretName string, op *plane.Keep) error {
	if err := plane.Check(op); err != nil {
		return err
	}
	s, err := w.Secret(secretName)
	if err != nil {
		return err
	}
	s.Checkpoint = op.State
	return w.writeSecret(secretName, s)
}

// redact stores the result of a confidential attempt on this peer. It returns an op for the log that tells only whether
// the attempt succeeded, and how long it ran. For other attempts secretName is "", and redact returns op unchanged.
func (w *Worker) redact(secretName string, op *plane.Finish) *plane.Finish {
	if secretName == "" {
		return op
	}

	s, err := w.Secret(secretName)
	if err == nil {
		s.Ending = &op.Ending
		err = w.writeSecret(secretName, s)
	}
	if err != nil {
		w.opts.Logger.Error("cannot store the end of a confidential task", "task", op.ID, "err", err)
	}

	redacted := *op
	redacted.Ending = plane.Ending{Cause: plane.Exited, Ran: op.Ran}
	if !op.OK() {
		redacted.ExitCode = 1
	}
	return &redacted
}
