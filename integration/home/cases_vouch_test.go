//go:build linux

package home

import (
	"cmp"
	"context"
	"sync"
	"testing"
	"time"

	"dfs/cmd/dfsd/node"
	"dfs/fs/meta"
	"dfs/net/testenv"
)

// durabilityCalls are the calls after which a program counts on the bytes of dir/new. Each returns where they must be
// then.
var durabilityCalls = map[string]func(d Mount, dir string) (path string, err error){
	"fsync":  func(d Mount, dir string) (string, error) { return dir + "/new", d.Edit(dir+"/new", File.Sync) },
	"rename": func(d Mount, dir string) (string, error) { return dir + "/doc", d.Rename(dir+"/new", dir+"/doc", 0) },
	"exchange": func(d Mount, dir string) (string, error) {
		return dir + "/doc", d.Rename(dir+"/new", dir+"/doc", meta.RenameExchange)
	},
	"reverse exchange": func(d Mount, dir string) (string, error) {
		return dir + "/doc", d.Rename(dir+"/doc", dir+"/new", meta.RenameExchange)
	},
	"clone": func(d Mount, dir string) (string, error) { return dir + "/copy", d.CopyFile(dir+"/new", dir+"/copy") },
	"snapshot": func(d Mount, dir string) (string, error) {
		return dir + "/.snapshots/s/new", d.daemon.machine.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.CreateSnapshot(ctx, dir, "s", false)
			return err
		})
	},
}

// A laptop has just closed a file when both servers lose power. The calls share their home, but each has its own cut.
func TestCallsAroundAPowerCutFailOrKeepTheirBytes(t *testing.T) {
	const size = 1100 * kiB // large enough for a clone
	for _, moment := range []string{"before", "during", "after"} {
		for _, role := range []string{"writer", "other"} {
			t.Run(role+" "+moment, func(t *testing.T) {
				testenv.NeedAll(t, "cuts the power six times")
				Run(t, func(h *Home) {
					a, b := startTwoServers(h)
					writer := h.Add(Hardware{}, a)
					caller := writer
					if role == "other" {
						caller = h.Add(Hardware{}, a)
					}

					for name, call := range durabilityCalls {
						h.Logf("%s", name)
						dir := "/" + name
						h.Must(a.Use(func(d Mount) error {
							return cmp.Or(d.Mkdir(dir), d.SaveFile(dir+"/doc", oldBytes(kiB)))
						}))
						h.Must(writer.Use(func(d Mount) error { return d.Create(dir+"/new", writeNewBytes(0, size)) }))

						var path string
						var err error
						callAroundPowerCut(moment, []*Machine{a, b}, func() {
							err = caller.Use(func(d Mount) (err error) { path, err = call(d, dir); return err })
						})

						if err == nil || moment != "during" {
							h.Must(err)
							a.mustHave(path, newBytes(size))
						} else if got, err := a.contentOf(dir + "/doc"); err != nil || len(got) != kiB {
							a.mustHave(dir+"/doc", newBytes(size))
						}
					}
				})
			})
		}
	}
}

// callAroundPowerCut lets the servers be off for ten seconds, and makes a call before, during or after that.
func callAroundPowerCut(moment string, servers []*Machine, call func()) {
	h := servers[0].home
	if moment == "before" {
		call()
	}

	h.CutPower(servers...)
	var calling sync.WaitGroup
	if moment == "during" {
		calling.Go(call)
	}

	time.Sleep(10 * time.Second)
	startAndAwaitReady(h, servers...)
	calling.Wait()
	for _, m := range h.machines {
		h.Await(m.Name+" is back", func() error { return cmp.Or(m.Ready(), m.Healthy()) })
	}
	if moment == "after" {
		call()
	}
}
