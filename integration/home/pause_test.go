//go:build linux

package home

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"dfs/cluster/lease"
)

// A machine falls silent just after a close in a new directory, for longer than its lease.
func TestClosedFileIsWholeAfterPause(t *testing.T) {
	Run(t, func(h *Home) {
		reader := h.Add(serverHardware, nil)
		writer := h.Add(serverHardware, reader)
		h.Await("the drive is healthy", reader.Healthy)
		letter := bytes.Repeat([]byte("dear all "), 100)

		closeAndVanish := func(dir string) {
			h.Must(writer.Use(func(d Mount) error {
				h.Must(d.Mkdir(dir))
				return d.Create(dir+"/letter", func(f File) error {
					h.Must(d.SyncDir(dir))
					return f.WriteAt(letter, 0)
				})
			}))
			writer.SetSide(1)
		}

		readLetter := func(dir string) (got []byte) {
			h.Must(reader.Use(func(d Mount) (err error) {
				got, err = d.ReadFile(dir + "/letter")
				return err
			}))
			return got
		}

		closeAndVanish("/pause")
		time.AfterFunc(2*lease.Length, func() { writer.host.Move(0) })
		if got := readLetter("/pause"); !bytes.Equal(got, letter) {
			h.Failf("a closed file has %d of %d bytes", len(got), len(letter))
		}

		closeAndVanish("/gone")
		start := time.Now()
		readLetter("/gone")
		if time.Since(start) > 4*time.Second {
			h.Failf("a machine that is gone has held up a reader for %v", time.Since(start))
		}
		writer.SetSide(0)
	})
}

// A machine is cut off for long just after two closes. Another one writes the same files.
func TestBothVersionsStayAfterAbsence(t *testing.T) {
	Run(t, func(h *Home) {
		server := h.Add(serverHardware, nil)
		absent := h.Add(serverHardware, server)
		h.Await("the drive is healthy", server.Healthy)

		older := bytes.Repeat([]byte("older "), 200)
		newer := []byte("newer")
		h.Must(absent.Use(func(d Mount) error {
			h.Must(d.Mkdir("/d"))
			h.Must(d.Create("/d/known", func(f File) error {
				h.Must(d.SyncDir("/d"))
				return f.WriteAt(older, 0)
			}))
			return d.Create("/d/unknown", func(f File) error { return f.WriteAt(older, 0) })
		}))

		absent.SetSide(1)
		h.Must(server.Use(func(d Mount) error {
			h.Must(d.Edit("/d/known", func(f File) error { return f.WriteAt(newer, 0) }))
			return d.SaveFile("/d/unknown", newer)
		}))

		time.Sleep(time.Minute)
		absent.SetSide(0)
		for _, m := range []*Machine{server, absent} {
			for name, want := range map[string][]byte{
				"known":              newer,
				"unknown":            newer,
				"known.conflict-1":   older,
				"unknown.conflict-1": older,
			} {
				h.Await(m.Name+" reads "+name, func() error {
					return m.Use(func(d Mount) error {
						got, err := d.ReadFile("/d/" + name)
						if err == nil && !bytes.Equal(got, want) {
							err = fmt.Errorf("it has %.20q", got)
						}
						return err
					})
				})
			}
		}
	})
}
