package simcmd

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"dfs/osmodel/exercises"
)

// labDoc is the field "lab" of a document.
type labDoc struct {
	Scenes []animationScene
	Cut    string
	Chart  []sceneLane
	Sheet  *problemInputTable
}

func runLab(t *testing.T, input string, args ...string) labDoc {
	t.Helper()
	code, out, stderr := runSim(t, input, append(args, "--json", "--scenes")...)
	var doc struct{ Lab labDoc }
	if err := json.Unmarshal([]byte(out), &doc); code != 0 || err != nil || stderr != "" {
		t.Fatalf("%v: exit code %d, %v, %s", args, code, err, stderr)
	}
	return doc.Lab
}

func formatLabels(labels []sceneLabel) string {
	var words []string
	for _, label := range labels {
		words = append(words, strings.TrimSuffix(label.Text+"/"+label.Note, "/"))
	}
	return strings.Join(words, " ")
}

// describeScene returns what a scene shows, a line for each part.
func describeScene(s animationScene) []string {
	lines := []string{s.Text, "column " + formatLabels(s.Column)}
	for _, q := range s.Queues {
		lines = append(lines, strings.TrimSpace(q.Name+": "+formatLabels(q.Items)))
	}
	if s.Grid != nil {
		for _, row := range s.Grid.Rows {
			lines = append(lines, strings.TrimSpace(formatLabels(row)))
		}
	}
	for _, g := range s.Graphs {
		var edges []string
		for _, e := range g.Edges {
			edges = append(edges,
				g.Nodes[e.From].Text+">"+g.Nodes[e.To].Text+map[colourTone]string{toneBad: "!"}[e.Tone])
		}
		lines = append(lines, strings.TrimSpace(g.Name+": "+strings.Join(edges, " ")))
	}
	return lines
}

// The states between the steps are those of the textbooks.
func TestScenesMatchTextbookStates(t *testing.T) {
	for _, c := range []struct {
		args string
		step int // from 1
		want []string
	}{
		{"sched-rr", 6, []string{"t = 4: P2 runs", "running: P2/3 left", "ready: P3/3 left P1/20 left"}},
		{"sched-rr", 7, []string{"t = 7: P2 is done", "P2 done 0 7 7 4 4", "P1 ready 20"}},
		{"sched-srtf", 4, []string{"t = 1: P1 is preempted", "ready: P2/4 left P1/7 left", "P3 not arrived 9"}},
		{"sched-stride", 7, []string{"t = 2: the slice of B is over", "ready: C/pass 0 A/pass 100 B/pass 200"}},
		{"sched-mlfq", 5, []string{"t = 20: inter runs", "running: inter/1 left", "level 2: long/100 left"}},
		{"mem-holes", 4, []string{"holes: 100/at 0 176/at 425 200/at 602 300/at 803 183/at 1521"}},
		{"paging-classic", 6, []string{"column 3 2 3 1 F", "oldest first: 1 2 3"}},
		{"paging-classic --policy lru", 8, []string{"column 4 4 0 3 F", "least recent first: 3 0 4"}},
		{"paging-classic --policy opt", 3, []string{"next use: 7/in 15 steps 0/in 2 steps 1/in 11 steps"}},
		{"paging-classic --policy clock", 4, []string{"column 2 2/1 ▸0/0 1/0 F"}},
		{"paging-classic --policy working-set", 5, []string{"column 0 0 1 2  ", "window: 0 1 2 0"}},
		{"paging-tlb", 5, []string{"TLB: page 2/frame 1 page 255/frame 2"}},
		{"banker-classic", 1, []string{"P0 0 1 0 7 5 3 7 4 3", "available: 3 3 2"}},
		{"banker-classic", 3, []string{"work: 7 4 3", "can finish: P1 P3", "P1 2 0 0 3 2 2 1 2 2 5 3 2"}},
		{"banker-classic", 8, []string{"available: 2 3 0", "P1 3 0 2 3 2 2 0 2 0"}},
		{"banker-classic", 17, []string{"unsafe: no other need fits into work 2 1 0", "P0 0 3 0 7 5 3 7 2 3"}},
		{"banker-classic", 18, []string{"available: 2 3 0", "P0 0 1 0 7 5 3 7 4 3", "waiting: P4/for 3 3 0"}},
		{"deadlock-seven", 12, []string{"wait-for graph: B>E D>E E>G"}},
		{"deadlock-seven", 13, []string{"wait-for graph: B>E D>E! E>G! G>D!"}},
		{"deadlock-seven --chase D", 16, []string{"probes: (D, D, E) (D, E, G) (D, G, D)"}},
		{"deadlock-philosophers --prevent wait-die", 6,
			[]string{"wait-for graph: P1>P2 P2>P3 P3>P4", "rolled back: P5"}},
		{"deadlock-matrix", 14, []string{"work: 0 1 0", "can finish: P0", "P2 3 0 3 0 0 1"}},
		{"ipc-signal", 6, []string{"entry queue: rival consumer", "inside: producer", "condition full:"}},
		{"ipc-signal --signal hoare", 6, []string{"entry queue: rival", "inside: consumer", "signallers: producer"}},
		{"ipc-priorities", 9, []string{"messages: a/priority 1 d/priority 0", "received: b/by R c/by R"}},
	} {
		kind, _, _ := strings.Cut(c.args, "-")
		got := describeScene(runLab(t, "", strings.Fields(kind+" --exercise "+c.args)...).Scenes[c.step-1])
		for _, want := range c.want {
			if !slices.Contains(got, want) {
				t.Errorf("%s, step %d: no %q in %q", c.args, c.step, want, got)
			}
		}
	}
}

// traceOfSheet writes a table as the page does after an edit.
func traceOfSheet(sheet *problemInputTable) string {
	var header []string
	for _, c := range sheet.Columns {
		header = append(header, c.Name)
	}

	text := strings.Join(header, ";")
	for _, row := range sheet.Rows {
		text += "\n" + strings.Join(row, ";")
	}
	return text
}

// A problem's table, written with its header, is the same problem. So an edit changes only the edited cell.
func TestProblemSheetRoundTrips(t *testing.T) {
	allExercises, err := exercises.All()
	if err != nil {
		t.Fatal(err)
	}

	for _, exercise := range allExercises {
		want := runLab(t, "", exercise.Kind, "--exercise", exercise.Name)
		text := traceOfSheet(want.Sheet)

		got := runLab(t, text, append([]string{exercise.Kind, "--trace", "-"}, exercise.Flags...)...)
		if len(want.Scenes) < 2 || want.Cut != "" || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v\nwant %+v", exercise.Name, got, want)
		}
	}
}

func TestBankerScenesKeepNamesOfResources(t *testing.T) {
	for _, c := range []struct{ table, want string }{
		{"Process Allocation Max Available\nA B A B A B\nP0 1 0 2 2 3 3\n", "A B"},
		{"Process;Allocation;;Max;;Available;\n;tape;disk;tape;disk;tape;disk\nP0;1;0;2;2;3;3\n", "tape disk"},
		{"Process,Allocation A,Allocation B,Max A,Max B\nP0,1,0,2,2\ntotal 3 3\n", "A B"},
		{"op;process;allocation (R0 R1);max;amount\ntotal;;;;3 3\nprocess;P0;1 0;2 2;\n", "R0 R1"},
		{"Process Allocation Max Available\nP0 1 0 2 2 3 3\n", "R1 R2"},
		{"total 3 3\nprocess P0 max 2 2 allocated 1 0\n", "R1 R2"},
	} {
		doc := runLab(t, c.table, "banker", "--trace", "-")
		afterEdit := runLab(t, traceOfSheet(doc.Sheet), "banker", "--trace", "-")

		for _, d := range []labDoc{doc, afterEdit} {
			lanes := d.Scenes[0].Lanes
			if got := lanes[0].Name + " " + lanes[1].Name; got != c.want {
				t.Errorf("%q: resources %s, want %s", c.table, got, c.want)
			}
		}
	}
}

func TestQuizHasNoScenes(t *testing.T) {
	if doc := runLab(t, "", "sched", "--exercise", "sched-rr", "--quiz"); len(doc.Scenes) > 0 || doc.Sheet == nil {
		t.Errorf("%+v", doc)
	}
}

func TestScenesOfLargeProblemsAreBounded(t *testing.T) {
	var manyProcesses strings.Builder
	for i := range 2 * drawnItemsMax {
		fmt.Fprintf(&manyProcesses, "P%d 0 1\n", i)
	}
	for args, problem := range map[string]string{
		"sched --discipline rr": "A 0 5000\nB 0 5000",
		"sched":                 manyProcesses.String(),
		"paging":                strings.Repeat("1 2 3 4 ", scenesMax),
	} {
		doc := runLab(t, problem, append(strings.Fields(args), "--trace", "-")...)
		if doc.Cut == "" || len(doc.Scenes) > scenesMax ||
			(len(doc.Chart) > 0 && len(doc.Chart[0].Pieces) > scenesMax) {
			t.Errorf("%s: %d scenes, %q", args, len(doc.Scenes), doc.Cut)
		}
	}
}
