package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/osmodel/exercises"
	"dfs/osmodel/trace"
)

// simulatorLabRequest is a question to a simulator.
type simulatorLabRequest struct {
	Kind       string            `json:"kind"`     // sched, mem, paging, banker, deadlock, ipc, classic; or list
	Exercise   string            `json:"exercise"` // one of these three names the problem
	Trace      *string           `json:"trace"`
	Seed       *uint64           `json:"seed"`
	Flags      map[string]string `json:"flags"`
	Quiz       bool              `json:"quiz"`
	Answer     *string           `json:"answer"`
	OnlyScenes bool              `json:"only_scenes"` // leaves out the picture and the texts of the steps

	OnlySettings bool `json:"only_settings"` // asks for the settings in the trace's comments, and solves nothing
}

// simulatorLabResponse is the simulator's answer: its document with the problem's table and a scene for each step.
type simulatorLabResponse struct {
	Code    int             `json:"code"`
	Err     string          `json:"err"`
	Result  json.RawMessage `json:"result"`
	Picture string          `json:"picture"` // SVG
	Line    []string        `json:"line"`    // the command that does the same
}

var labKinds = []string{"sched", "mem", "paging", "banker", "deadlock", "ipc", "classic"}

// labFlags are the flags that change a problem and nothing else. Those that read or write files are not among them:
// the lab may be open to all users of the machine.
var labFlags = []string{"discipline", "quantum", "lower-first", "preemptive", "aging", "levels", "allotment", "boost",
	"latency", "granularity", "predict", "switch-cost", "compare", "fit", "size", "holes", "align", "header", "object",
	"per-slab", "policy", "frames", "window", "curve", "page-bytes", "tlb", "signal", "messages", "bytes", "chase",
	"prevent", "wrong", "actors", "priority-quantum", "seed"}

var (
	labValuePattern    = regexp.MustCompile(`^[\wµ ,;.+-]{0,100}$`)
	classicNamePattern = regexp.MustCompile(`^[a-z][a-z-]*$`) // an argument, so it must not look like a flag
)

// args returns the arguments of the command, or an error text.
func (r *simulatorLabRequest) args() (args []string, problem string) {
	if r.Kind == "list" {
		return []string{"sim", "list"}, ""
	}
	if !slices.Contains(labKinds, r.Kind) {
		return nil, "no simulator " + r.Kind
	}

	args = []string{"sim", r.Kind}
	switch {
	case r.Kind == "classic":
		if !classicNamePattern.MatchString(r.Exercise) {
			return nil, "no classic problem " + r.Exercise
		}
		args = append(args, r.Exercise)
	case r.Exercise != "":
		args = append(args, "--exercise="+r.Exercise)
	case r.Trace != nil:
		args = append(args, "--trace=-")
	}

	if r.Seed != nil {
		args = append(args, "--seed="+strconv.FormatUint(*r.Seed, 10))
	}
	for _, name := range labFlags {
		if v, ok := r.Flags[name]; ok {
			if !labValuePattern.MatchString(v) {
				return nil, "--" + name + ": letters, digits and commas"
			}
			args = append(args, "--"+name+"="+v)
		}
	}

	for name := range r.Flags {
		if !slices.Contains(labFlags, name) {
			return nil, "no setting " + name
		}
	}
	return args, ""
}

// labExercise is an exercise with all that the page needs before it asks a simulator.
type labExercise struct {
	Name     string            `json:"name"`
	Kind     string            `json:"kind"`
	Title    string            `json:"title"`
	Source   string            `json:"source"`
	Trace    string            `json:"trace"`
	Settings map[string]string `json:"settings"` // its flags; a switch has the value "true"
}

// handleExercises answers with the exercises that ship with the program.
func handleExercises(w http.ResponseWriter, _ *http.Request) {
	all, err := exercises.All()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}

	var list []labExercise
	for _, e := range all {
		list = append(list, labExercise{e.Name, e.Kind, e.Title, e.Source, e.Trace, settingsOf(e.Trace)})
	}
	writeJSON(w, list)
}

// settingsOf returns the value of each flag in the comments of an exercise.
func settingsOf(text string) map[string]string {
	settings := map[string]string{}
	for _, flag := range exercises.Flags(text) {
		settings[flag.Name] = cmp.Or(flag.Value, "true")
	}
	return settings
}

// handleText answers with the text of a file from an editor or a spreadsheet, as the simulators read it.
func handleText(w http.ResponseWriter, r *http.Request) {
	t, err := trace.Text(cli.TextReader(http.MaxBytesReader(w, r.Body, requestMax/2)))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(w, strings.ToValidUTF8(t, "\uFFFD"))
}

// handleLab runs a simulator of dfsctl.
func (s *Server) handleLab(w http.ResponseWriter, r *http.Request) {
	var req simulatorLabRequest
	if !readJSON(w, r, &req) {
		return
	}
	args, argProblem := req.args()
	if argProblem != "" {
		http.Error(w, argProblem, http.StatusBadRequest)
		return
	}

	ctx, cancel := context.WithTimeout(r.Context(), 30*time.Second)
	defer cancel()
	traceText := ""
	if req.Trace != nil {
		traceText = *req.Trace
	}

	response := simulatorLabResponse{Line: append([]string{"dfsctl"}, args...)}
	extraArgs := []string{"--json"}
	if req.Kind != "list" {
		extraArgs = append(extraArgs, "--scenes")
	}
	if req.OnlySettings {
		extraArgs = append(extraArgs, "--settings")
	}
	if req.Quiz || req.Answer != nil {
		extraArgs = append(extraArgs, "--quiz")
	}
	if req.Answer != nil {
		extraArgs = append(extraArgs, "--answer="+*req.Answer)
	}

	withPicture := !req.OnlyScenes && req.Kind != "list" && req.Kind != "classic" && !req.Quiz && req.Answer == nil
	if withPicture && req.Flags["compare"] == "" {
		extraArgs = append(extraArgs, "--step")
	}

	result := s.runCommand(ctx, append(slices.Clone(args), extraArgs...), traceText)
	response.Code = result.Code
	response.Err = result.Err
	if result.Code == 0 && json.Valid([]byte(result.Out)) {
		response.Result = json.RawMessage(result.Out)
	}
	if withPicture && result.Code == 0 {
		response.Picture = s.runCommand(ctx, append(args, "--svg=-"), traceText).Out
	}
	writeJSON(w, response)
}
