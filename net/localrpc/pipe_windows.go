package localrpc

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"

	"github.com/Microsoft/go-winio" // the standard library cannot listen on a pipe; Docker and Tailscale use this
	"golang.org/x/sys/windows"

	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// Windows has unix sockets, but limits their paths to 107 bytes. Named pipes take their place. All users of a machine
// share one space of pipe names, so the socket's file in the data directory is a note that leads to the pipe:
//
//   - The name is random for each start, so nobody can take it first. Every spelling of the directory finds the note.
//   - The note names the user who serves. Anybody can take the name of a killed server, but only administrators can
//     create a pipe that another user owns. So a client checks the owner before it sends a byte.
//   - The name contains the id of the note's file, so a copy of the directory does not lead to the original's server.
//
// The pipes carry bytes, and cannot be half closed. HTTP does not need that.

// pipeNotePattern matches a note: the random part of the pipe's name, and the SID of the user who serves.
var pipeNotePattern = regexp.MustCompile(`^dfs pipe ([A-Z2-7]{26,64}) (S-[0-9-]{3,180})\n$`)

const (
	noteMax    = 512      // bytes
	pipeBuffer = 64 << 10 // bytes in each direction; without a buffer, each write would wait for its reader
)

// Listen opens a socket called name in dir, for this user, administrators and the system. The path of dir may have any
// length.
func Listen(dir, name string) (net.Listener, error) {
	const op = "control socket"
	path := filepath.Join(dir, name)
	currentUser, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, fault.WrapKind(op, fault.Other, err)
	}

	// An old note is overwritten: once deleted, its name stays taken while a client has it open.
	if old, err := os.Lstat(path); err == nil && !old.Mode().IsRegular() {
		os.Remove(path) // the unix socket of an earlier version; if it stays, the next call fails
	}

	note, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, oserr.Wrap(op, err)
	}
	l, err := listenAndNote(note, currentUser.User.Sid.String())
	if err != nil {
		os.Remove(path)
		return nil, fault.WrapKind(op, fault.Other, err)
	}
	return &socketListener{Listener: l, path: path}, nil
}

// listenAndNote creates a pipe that user owns, and describes it in note, which it closes.
func listenAndNote(note *os.File, user string) (net.Listener, error) {
	defer note.Close()
	random := rand.Text()
	pipe, err := pipeName(note, random)
	if err != nil {
		return nil, err
	}
	// go-winio refuses a name that exists, and clients on other machines.
	l, err := winio.ListenPipe(pipe, &winio.PipeConfig{
		SecurityDescriptor: fmt.Sprintf("O:%sD:P(A;;GA;;;%[1]s)(A;;GA;;;BA)(A;;GA;;;SY)", user),
		InputBufferSize:    pipeBuffer,
		OutputBufferSize:   pipeBuffer,
	})
	if err != nil {
		return nil, err
	}
	if _, err := fmt.Fprintf(note, "dfs pipe %s %s\n", random, user); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

func pipeName(note *os.File, random string) (string, error) {
	var id windows.ByHandleFileInformation
	if err := windows.GetFileInformationByHandle(windows.Handle(note.Fd()), &id); err != nil {
		return "", err
	}
	return fmt.Sprintf(`\\.\pipe\dfs-%s-%x-%x-%x`, random,
		id.VolumeSerialNumber, id.FileIndexHigh, id.FileIndexLow), nil
}

// readNote returns the pipe that the note at path leads to, and the SID of its rightful owner.
func readNote(path string) (pipe, user string, err error) {
	// Unlike os.Open, a Root lets the server delete the file meanwhile.
	note, err := os.OpenInRoot(filepath.Dir(path), filepath.Base(path))
	if err != nil {
		return "", "", err
	}
	defer note.Close()
	text, err := io.ReadAll(io.LimitReader(note, noteMax))
	if err != nil {
		return "", "", err
	}
	m := pipeNotePattern.FindSubmatch(text)
	if m == nil {
		return "", "", errors.New("the file names no pipe")
	}
	pipe, err = pipeName(note, string(m[1]))
	return pipe, string(m[2]), err
}

// Dial connects to the socket called name in dir. It returns fault.NotExist when there is no socket, fault.Unreachable
// when no process serves it, and fault.Permission.
func Dial(ctx context.Context, dir, name string) (net.Conn, error) {
	pipe, user, err := readNote(filepath.Join(dir, name))
	if err != nil {
		return nil, dialError(dir, err)
	}

	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := winio.DialPipeContext(ctx, pipe) // as an anonymous client, so the server cannot act in our name
	if errors.Is(err, fs.ErrNotExist) {
		return nil, noAnswerError(dir) // a killed server has left the note
	}
	if err != nil {
		return nil, dialError(dir, err)
	}

	if owner := ownerOf(c); owner != user {
		c.Close()
		return nil, fault.New("control socket", fault.Unreachable,
			"no daemon answers on %s, and another user (%s) has taken its pipe", dir, owner)
	}
	return c, nil
}

// ownerOf returns the SID of the user who owns a pipe, or "unknown".
func ownerOf(c net.Conn) string {
	if pipe, ok := c.(interface{ Fd() uintptr }); ok {
		sd, err := windows.GetSecurityInfo(windows.Handle(pipe.Fd()), windows.SE_KERNEL_OBJECT,
			windows.OWNER_SECURITY_INFORMATION)
		if err != nil {
			return "unknown"
		}
		if owner, _, err := sd.Owner(); err == nil && owner != nil {
			return owner.String()
		}
	}
	return "unknown"
}
