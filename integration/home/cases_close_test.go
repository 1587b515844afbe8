//go:build linux

package home

import (
	"fmt"
	"testing"
	"time"

	"dfs/net/testenv"
)

// The second server answers, but its disk is slow. The power fails as the last close returns, and the voter is lost.
func TestClosedFilesSurviveLossOfTheOnlyVoter(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	for name, tc := range map[string]struct {
		fromLaptop  bool
		files, size int
	}{
		"one tiny file":       {files: 1, size: 100},
		"one large file":      {files: 1, size: 200 * kiB},
		"acquired directory":  {files: smallCopies, size: 100},
		"written by a laptop": {fromLaptop: true, files: 1, size: 100},
	} {
		t.Run(name, func(t *testing.T) {
			runWithOneVoter(t, func(h *oneVoterFixture) {
				writer := h.voter
				if tc.fromLaptop {
					writer = h.laptop
				}
				h.restServers()

				endSlowdown := h.second.SystemDisk().SlowDown(300 * time.Millisecond)
				var closed []savedFile
				for i := range tc.files {
					path, data := fmt.Sprint("/", i), newRandomSource(uint64(i)).bytes(tc.size)
					h.Must(writer.Use(func(d Mount) error {
						return d.Create(path, func(f File) error { return f.WriteAt(data, 0) })
					}))
					closed = append(closed, savedFile{path, data})
				}
				image := h.second.ImageAfterPowerCut(0)
				endSlowdown()

				h.CutPower(h.members...)
				h.second.prepareRestart(image)
				h.second.Start()
				h.members = []*Machine{h.second}
				h.recoverFrom(h.members)

				h.Await("it serves", h.second.Ready)
				h.Must(checkFilesReadable(h.second, closed))
			})
		})
	}
}
