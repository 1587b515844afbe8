package trace

import (
	"slices"
	"strings"
	"testing"
)

var processForm = Form{Columns: []Column{
	{Names: []string{"id", "process"}}, {Names: []string{"arrival", "arrival time"}}, {Names: []string{"burst"}},
	{Names: []string{"priority"}, Optional: true},
}}

// A table is read as the same words, whichever editor or spreadsheet has saved it.
func TestFormReadsTablesInAnySavedFormat(t *testing.T) {
	const want = "P1 0 24 3|P2 1 3 1"
	plain := "ID,Arrival,Burst,Priority\nP1,0,24,3\nP2,1,3,1\n"
	for name, text := range map[string]string{
		"spaces":          "P1 0 24 3\nP2 1 3 1",
		"tabs":            "P1\t0\t24\t3\nP2\t\t1\t3\t1\n",
		"commas":          "P1,0,24,3\nP2,1,3,1\n",
		"commas, spaces":  "P1, 0, 24, 3\nP2 , 1 , 3 , 1\n",
		"semicolons":      "P1;0;24;3\nP2; 1; 3; 1\n",
		"header":          plain,
		"byte order mark": "\ufeff" + plain,
		"Windows":         strings.ReplaceAll(plain, "\n", "\r\n"),
		"old Mac":         strings.ReplaceAll(plain, "\n", "\r"),
		"empty lines":     "\n" + strings.ReplaceAll(plain, "\n", "\n\n,,,\n \n"),
		"quotes":          "\"P1\",\"0\",\"24\",\"3\"\n\"P2\",\"1\",\"3\",\"1\"\n",
		"quotes, spaces":  "\"P1\" \"0\" \"24\" \"3\"\n\"P2\" \"1\" \"3\" \"1\"\n",
		"separator line":  "sep=;\n" + strings.ReplaceAll(plain, ",", ";"),
		"padding":         "P1,0,24,3,,\nP2,1,3,1,\n",
		"title":           "Homework on scheduling\n\n" + plain,
		"title alone":     "Homework on scheduling\nP1 0 24 3\nP2 1 3 1",
		"details":         "Exported 2026-03-01\nby,Ann\n" + plain,
		"other order":     "burst;id;arrival;priority\n24;P1;0;3\n3;P2;1;1\n",
		"other columns":   "Room\tProcess\tArrival Time\tBurst\tPriority\n1\tP1\t0\t24\t3\n2\tP2\t1\t3\t1\n",
		"other case":      "PROCESS  ARRIVAL TIME  BURST  PRIORITY\nP1 0 24 3\nP2 1 3 1",
		"cells of lines":  "\"P1 0 24 3\"\nP2 1 3 1,\n",
		"fence":           "```\n" + plain + "```\n",
	} {
		lines, err := processForm.Read(strings.NewReader(text))
		var got []string
		for _, l := range lines {
			got = append(got, strings.Join(l.Words, " "))
		}
		if err != nil || strings.Join(got, "|") != want {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestTableErrorsNameTheirLine(t *testing.T) {
	for text, want := range map[string]string{
		"id,arrival,burst\nP1,0,24\nTotal,0,24\n": "trace: line 3: Total is a row of sums below the data: delete it",
		"P1,0,24\nP2,3,1\nSum,3,25":               "trace: line 3: Sum is a row of sums below the data: delete it",
		"P1 0 24\nid arrival burst\nP2 0 3\n":     "trace: line 1: data above the header: begin a title with #",
		"P1,0,24\nP2,#REF!,3\n":                   "trace: line 2: #REF! is an error in a cell of the spreadsheet",
		"id,arrival,burst\n\nP1,0,24,this one\n":  "trace: line 3: 4 words, and the header has 3",
		"P\x001\x00 \x000\x00":                    "trace: this text has zero bytes, as in UTF-16: save it as UTF-8",
		"PK\x03\x04\x14\x00":                      "trace: this is a workbook: save the sheet as CSV or text",
	} {
		if _, err := processForm.Read(strings.NewReader(text)); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

// Commas separate words only if nothing else does: a list such as 3,10,2 is one word.
func TestSplitWords(t *testing.T) {
	for line, want := range map[string][]string{
		"P1 0 3,10,2":              {"P1", "0", "3,10,2"},
		"P1;0;3,10,2":              {"P1", "0", "3,10,2"},
		`P1,0,"3,10,2"`:            {"P1", "0", "3,10,2"},
		"P1,,24":                   {"P1", "", "24"},
		"Process 1;0;24":           {"Process 1", "0", "24"},
		`"Process 1" 0 24`:         {"Process 1", "0", "24"},
		`C wants "R"`:              {"C", "wants", `"R"`},
		`"a ""b""",0`:              {`a "b"`, "0"},
		`5" 0 1`:                   {`5"`, "0", "1"},
		"P1\u00a00\u00a024":        {"P1", "0", "24"},
		"process P0 max 7,5 2":     {"process", "P0", "max", "7,5", "2"},
		`"Process 1";"0";"24";;; `: {"Process 1", "0", "24"},
	} {
		got := splitWords(line, 0)
		if !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
		if reread := splitWords(Line{Words: got}.String(), 0); !slices.Equal(reread, got) {
			t.Errorf("%s: %q, and read again %q", line, got, reread)
		}
	}
}

func TestFactsSkipsTitlesButKeepsMisspelledFacts(t *testing.T) {
	for text, want := range map[string]int{
		"Dining philosophers\n\nA holds R\nB wants R\n":     2,
		"A holds R\n\nB wants R\n":                          2,
		"A HOLDS R\nB Wants R\n":                            2,
		"process;relation;resource\nA;holds;R\nB;wants;R\n": 2,
		// a misspelled verb, not a title: the model reports it.
		"A hold R\n\nB wants R\n":                                 2,
		"The title of\nan exercise\n\nA, holds, R\nB, wants, R\n": 2,
	} {
		lines, err := Facts(strings.NewReader(text), "holds", "wants", "has")
		if err != nil || len(lines) != want || lines[1].Words[1] != "wants" {
			t.Errorf("%q: %v, %v", text, lines, err)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("id,arrival,burst\nP1,0,\"3,10,2\"\n")
	f.Add("a title\n\n\"Process 1\" 0 24 # c")
	f.Fuzz(func(t *testing.T, text string) {
		lines, err := processForm.Read(strings.NewReader(text))
		if err != nil {
			return
		}
		for _, l := range lines {
			if len(l.Words) == 0 || l.Number < 1 {
				t.Fatalf("%q: %+v", text, l)
			}
		}
	})
}
