package synced

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/net/testenv"
)

// settingsHistory adds changes of the patterns, pauses and decisions to a history. Beside the usual paths it has:
//
//	bulk/N   most of the files; their removal counts only after AllowRemovals
//	videos/N removed only where they are ignored, which never counts
//	diary-L  written only on laptop L, where it must never be set back
//	…/secret always ignored, in directories that move; they never reach the drive, unless moved out of sight
type settingsHistory struct {
	*randomHistory
	diaries       map[*laptop]string
	hiddenSecrets []string // bytes of the secrets whose directory was moved to an ignored path
}

const bulkFiles = 40

var secretPatterns = []string{"d/secret", "**/e/secret"}

func (h *settingsHistory) runRandomEvent(disruptions []disruption) {
	h.now = h.now.Add(time.Duration(h.rng.IntN(30)) * time.Second)
	switch l, event := pick(h.simulation, h.laptops()), h.rng.IntN(24); {
	case event < 5:
		h.doRandomAction(h.randomSite(), h.randomPath())
	case event < 7:
		h.randomSite().move(pick(h.simulation, []string{"d", "e", "d/e", "x"}), h.randomPath())
	case event < 9:
		l.setIgnore(append(pick(h.simulation, [][]string{{}, {"videos"}, {"videos/*", "diary-*"}, {"*.txt", "d/x"}}),
			secretPatterns...)...)
	case event < 11 && l.pair.Ignores("videos/0"):
		h.removeByMistake(l.site, fmt.Sprint("videos/", h.rng.IntN(3)))
	case event == 11:
		h.removeBulk()
	case event < 14:
		h.diaries[l] = h.newBytes()
		l.write("diary-"+l.name, h.diaries[l])
	case event < 16 && l.pair.base != nil:
		dir := pick(h.simulation, []string{"d", "e", "d/e"})
		if n := l.find(dir); n != nil && n.Kind == Dir && n.same(l.pair.base.find(dir).info[local]) {
			l.write(dir+"/secret", "secret"+h.newBytes())
		}
	default:
		h.runRoundAndAnswerPause(l, disruptions)
	}
	h.checkSecretsAndDiaries()
}

func (h *settingsHistory) removeByMistake(s *site, name string) {
	saved := maps.Clone(h.mustSurvive)
	s.remove(name)
	h.mustSurvive = saved
}

func (h *settingsHistory) removeBulk() {
	for _, s := range h.sites() {
		for i := range bulkFiles {
			if s.find(fmt.Sprint("bulk/", i)) == nil {
				return
			}
		}
	}
	h.removeByMistake(h.randomSite(), "bulk")
}

func (h *settingsHistory) runRoundAndAnswerPause(l *laptop, disruptions []disruption) {
	injected := false
	h.hook = func(c *treeCall) {
		if disruptions != nil && h.rng.IntN(150) == 0 {
			injected = true
			pick(h.simulation, disruptions).inject(h.simulation, c)
		}
	}

	h.now = h.now.Add(failureDelayMax)
	l.runRound()
	h.hook = nil

	diary := "diary-" + l.name
	h.require(injected || l.pair.Ignores(diary) || h.drive.files()[diary] == h.diaries[l], "%s waits", diary)

	switch answer := h.rng.IntN(8); {
	case l.pair.Report().Cause != TooManyRemovals:
	case answer == 0:
		h.record(l.name, "allows the removals")
		maps.DeleteFunc(h.mustSurvive, func(data string, _ bool) bool { return strings.HasPrefix(data, "bulk") })
		h.must(l.pair.AllowRemovals())
	case answer < 4:
		l.chooseKeep()
	}
}

func (h *settingsHistory) checkSecretsAndDiaries() {
	for _, l := range h.laptops() {
		rules := slices.Concat(l.pair.ignore, l.pair.notes.Carried)
		for name, data := range l.files() {
			if path.Base(name) == "secret" && !rules.match(name) && rules.covers(path.Dir(name)) {
				h.hiddenSecrets = append(h.hiddenSecrets, data)
			}
		}
	}

	for name, data := range h.drive.files() {
		h.require(path.Base(name) != "secret" || slices.Contains(h.hiddenSecrets, data), "%s has travelled", name)
	}
	for l, text := range h.diaries {
		h.require(l.find("diary-"+l.name).data == text, "the diary of %s is set back", l.name)
	}
}

func TestRandomHistoriesWithIgnoresAndPausesConverge(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Seeds(t, testenv.ByTier(6, 200, 20_000)) {
		h := &settingsHistory{
			randomHistory: newRandomHistory(newSimulation(t, seed, secretPatterns...)),
			diaries:       map[*laptop]string{},
		}
		h.loneWriter = nil
		h.loneWriterFiles = nil
		h.writeAndSync(slices.Concat(manyFiles("bulk", bulkFiles), manyFiles("videos", 3))...)

		disruptions := pick(h.simulation, [][]disruption{nil, injectedFaults})

		for range 60 {
			h.runRandomEvent(disruptions)
		}

		h.syncUntilIdle()
		h.checkSecretsAndDiaries()
		for _, closeFile := range h.pendingCloses {
			closeFile()
		}

		for _, l := range slices.Repeat(h.laptops(), 2) {
			l.setIgnore()
			l.runRound()
			l.chooseKeep()
		}
		h.converge()
	}
}
