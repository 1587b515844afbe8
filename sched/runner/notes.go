package runner

import (
	"fmt"
	"regexp"
	"slices"
	"unicode"

	"dfs/net/escape"
)

// A note tells people something about an attempt that its exit code does not, for example that files are lost. Notes
// are apart from Outcome.Err, because scripts take that for a failure.

const notePrefix = "note: "

// note is like AddNote, but also writes the note to Stderr if the job asks for that.
func (p *Process) note(text string) {
	text = oneLine(text)
	p.AddNote(text)

	job := &p.job
	if !job.Notes || job.Stderr == nil {
		return
	}
	if job.Terminal != nil {
		text += "\r"
	}
	fmt.Fprintln(job.Stderr, notePrefix+text)
}

// AddNote adds a note to the attempt's log and to Outcome.Notes, unless they have it already. It does not wait.
func (p *Process) AddNote(text string) {
	text = oneLine(text)
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Contains(p.notes, text) {
		return
	}

	p.notes = append(p.notes, text)
	p.stderr.addLine(notePrefix + text)
}

// startNote matches the note that startOther and startCompiled print inside the sandbox, before the program starts.
var startNote = regexp.MustCompile(`^note: (.* has changed since it was submitted, so its earlier .*?)\r?\n`)

// keepStartNoteLocked adds that note to Outcome.Notes, if the first output begins with it.
func (p *Process) keepStartNoteLocked(output []byte) {
	if match := startNote.FindSubmatch(output); match != nil {
		p.notes = append(p.notes, oneLine(string(match[1])))
	}
}

func (p *Process) notesSoFar() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.notes)
}

// oneLine replaces invalid UTF-8, control characters, and those that break or reverse a line. The names of a program's
// files and processes may have them.
func oneLine(text string) string { return escape.Replace(text, unicode.IsGraphic) }
