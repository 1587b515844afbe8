package simcmd

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"dfs/osmodel/exercises"
)

// The lab in the browser draws the scenes of this file, and knows no rule of any simulator. The page and this program
// are built together, so the format is not released and its flag is hidden.
func addScenesFlag(flags *pflag.FlagSet) {
	flags.Bool("scenes", false, "with --json: add the problem's table and a scene for each step, for dfsctl lab")
	_ = flags.MarkHidden("scenes")
}

// Limits of an animation: its scenes and their bytes, and the processes, frames or blocks in one scene.
const (
	scenesMax         = 1000
	animationBytesMax = 4 << 20
	drawnItemsMax     = 64
)

// solutionAnimation is the steps of a solution, as the lab draws them.
type solutionAnimation struct {
	Scenes []json.RawMessage `json:"scenes"`
	Cut    string            `json:"cut,omitempty"`   // says what is not drawn
	Chart  []sceneLane       `json:"chart,omitempty"` // a scene shows it up to its Time
	Rows   []string          `json:"rows,omitempty"`  // the names of the rows of the scenes' columns

	Places      map[int64]string `json:"places,omitempty"`       // times or addresses in the units of the question
	LargestHole string           `json:"largest_hole,omitempty"` // at the end, in those units

	encodedBytes  int
	full          bool
	hueByName     map[string]int
	resourceNames []string // of the banker, if the problem has some
}

// animationScene is the state after one step.
type animationScene struct {
	Text string     `json:"text"` // what has happened
	Tone colourTone `json:"tone,omitempty"`
	Row  int        `json:"row,omitempty"` // of the input table, from 1: the row that the step is about

	Time    *int64       `json:"time,omitempty"`
	Column  []sceneLabel `json:"column,omitempty"` // it is drawn behind the columns of the scenes before
	Memory  *sceneLane   `json:"memory,omitempty"` // it is drawn below the memories of the scenes before
	Lanes   []sceneLane  `json:"lanes,omitempty"`
	Graphs  []sceneGraph `json:"graphs,omitempty"`
	Queues  []sceneQueue `json:"queues,omitempty"`
	Grid    *sceneGrid   `json:"grid,omitempty"`
	Figures string       `json:"figures,omitempty"`
}

// colourTone is the meaning of a colour.
type colourTone string

const (
	toneGood    colourTone = "good"
	toneWarn    colourTone = "warn"
	toneBad     colourTone = "bad"
	toneChanged colourTone = "changed" // by this step
	toneFaint   colourTone = "faint"
)

// sceneLabel is a word in a picture.
type sceneLabel struct {
	Text string     `json:"text"`
	Note string     `json:"note,omitempty"`
	Tone colourTone `json:"tone,omitempty"`
	Hue  int        `json:"hue,omitempty"` // from 1: the colour of a process or block
}

// sceneLane is a row of pieces along an axis of time, addresses or units.
type sceneLane struct {
	Name   string             `json:"name"`
	Pieces []chartLaneSegment `json:"pieces"`
}

type chartLaneSegment struct {
	sceneLabel
	Start int64 `json:"start"`
	End   int64 `json:"end"`
}

type sceneQueue struct {
	Name  string       `json:"name"`
	Items []sceneLabel `json:"items"`
}

type sceneGrid struct {
	Heads []string       `json:"heads"`
	Rows  [][]sceneLabel `json:"rows"`
}

// sceneGraph has its nodes on a circle, in this order.
type sceneGraph struct {
	Name  string      `json:"name"`
	Nodes []graphNode `json:"nodes"`
	Edges []graphEdge `json:"edges"`
}

type graphNode struct {
	sceneLabel
	Box bool `json:"box,omitempty"` // a resource
}

type graphEdge struct {
	sceneLabel
	From   int  `json:"from"`
	To     int  `json:"to"`
	Dashed bool `json:"dashed,omitempty"` // a request
}

// add appends a scene. It returns false if the animation is full.
func (a *solutionAnimation) add(s animationScene) bool {
	b, _ := json.Marshal(s) // it has only strings and whole numbers
	a.encodedBytes += len(b)
	if len(a.Scenes) == scenesMax || a.encodedBytes > animationBytesMax {
		a.full = true
		a.Cut = fmt.Sprintf("Only the first %d steps are drawn. The result is that of all steps.", len(a.Scenes))
		return false
	}
	a.Scenes = append(a.Scenes, b)
	return true
}

// labelEnds names the ends of the pieces of l.
func (a *solutionAnimation) labelEnds(l sceneLane, text func(int64) string) {
	for _, p := range l.Pieces {
		a.Places[p.Start] = text(p.Start)
		a.Places[p.End] = text(p.End)
	}
}

// exceedsItemLimit reports whether a scene would have too many things of a kind, and says so in the animation.
func (a *solutionAnimation) exceedsItemLimit(n int, what string) bool {
	if n > drawnItemsMax {
		a.Cut = fmt.Sprintf("Steps are drawn for up to %d %s, and this problem has more.", drawnItemsMax, what)
	}
	return n > drawnItemsMax
}

// colouredLabel returns a label in the colour of a name. Each name keeps its colour.
func (a *solutionAnimation) colouredLabel(name string) sceneLabel {
	if a.hueByName[name] == 0 {
		a.hueByName[name] = len(a.hueByName) + 1
	}
	return sceneLabel{Text: name, Hue: a.hueByName[name]}
}

// newQueue returns a queue of processes.
func (a *solutionAnimation) newQueue(name string, who ...string) sceneQueue {
	q := sceneQueue{name, []sceneLabel{}}
	for _, w := range who {
		if w != "" {
			q.Items = append(q.Items, a.colouredLabel(w))
		}
	}
	return q
}

// problemInputTable is a problem as a table. With its column names as a header, it is a trace again.
type problemInputTable struct {
	Columns []problemInputColumn `json:"columns"`
	Rows    [][]string           `json:"rows"`
}

type problemInputColumn struct {
	Name    string   `json:"name"`
	Choices []string `json:"choices,omitempty"` // of the column with the verb
	For     []string `json:"for,omitempty"`     // the verbs whose rows have this cell; none: all
	Unique  bool     `json:"unique,omitempty"`  // a copy of a row needs another value
}

// inputTableRowsMax is the length of the longest input table. Longer problems are edited as text.
const inputTableRowsMax = 200

// addLabField adds the field "lab" to a document, if --scenes asks for it.
func addLabField(extraFields map[string]any, flags *pflag.FlagSet, text string, s *simulationOutput) {
	if on, _ := flags.GetBool("scenes"); !on {
		return
	}

	lab := struct {
		*solutionAnimation
		Sheet    *problemInputTable `json:"sheet,omitempty"`
		Text     string             `json:"text,omitempty"` // of a problem that the page has not sent
		Settings map[string]string  `json:"settings"`       // with those of an exercise
	}{
		solutionAnimation: &solutionAnimation{Scenes: []json.RawMessage{}, hueByName: map[string]int{}},
		Settings:          map[string]string{},
	}
	lab.Places = map[int64]string{}
	flags.Visit(func(flag *pflag.Flag) { lab.Settings[flag.Name] = flag.Value.String() })
	if !flags.Changed("trace") {
		lab.Text = exercises.WithoutFlags(text)
	}

	if s.inputTable != nil {
		lab.Sheet = s.inputTable()
		if len(lab.Sheet.Rows) > inputTableRowsMax {
			lab.Sheet = nil
		}
	}
	if s.addScenes != nil {
		s.addScenes(lab.solutionAnimation)
	}
	extraFields["lab"] = lab
}

// asOneLine returns the lines of the text output as one line.
func asOneLine(write func(io.Writer)) string {
	var b strings.Builder
	write(&b)
	return strings.NewReplacer("\t", ": ", "\n", "; ").Replace(strings.TrimSpace(b.String()))
}

// toneIf returns t, or no tone.
func toneIf(cond bool, t colourTone) colourTone {
	if cond {
		return t
	}
	return ""
}

// appendUnique appends the words that list does not have yet.
func appendUnique(list []string, words ...string) []string {
	for _, w := range words {
		if !slices.Contains(list, w) {
			list = append(list, w)
		}
	}
	return list
}

// joinWithCommas writes a list.
func joinWithCommas[T any](list []T) string {
	words := make([]string, len(list))
	for i, v := range list {
		words[i] = fmt.Sprint(v)
	}
	return strings.Join(words, ", ")
}

// formatEach returns the text of each number.
func formatEach(numbers []int64, text func(int64) string) (texts []string) {
	for _, n := range numbers {
		texts = append(texts, text(n))
	}
	return texts
}
