package simcmd

import (
	"testing"

	"dfs/cmd/internal/cli"
)

func TestSimMemJSONHasStepsAndFragmentation(t *testing.T) {
	trace := "allocate P1 212\nallocate P2 417\nallocate P3 112\nallocate P4 426\nfree P1\nfree P1\nfree X\n"
	doc := runSimJSON(t, trace, "mem", "--fit", "first", "--holes", "100,500,200,300,600")

	var holes []any
	steps := doc["steps"].([]any)
	for _, s := range steps {
		holes = append(holes, s.(map[string]any)["hole"])
	}
	expectJSON(t, "holes", holes, "[500,600,288,null,null,null,null]")
	expectJSON(t, "first", steps[0],
		`{"op":"allocate","name":"P1","size":212,"hole":500,"address":101,"error":null,"block":212}`)
	expectJSON(t, "wait", steps[3],
		`{"op":"allocate","name":"P4","size":426,"hole":null,"address":null,"error":"no hole is large enough",
		"block":null}`)
	expectJSON(t, "free", steps[4],
		`{"op":"free","name":"P1","size":212,"hole":null,"address":101,"error":null,"block":null}`)
	expectJSON(t, "twice", steps[5],
		`{"op":"free","name":"P1","size":212,"hole":null,"address":null,"error":"freed already","block":null}`)
	expectJSON(t, "unknown", steps[6],
		`{"op":"free","name":"X","size":null,"hole":null,"address":null,"error":"nothing was allocated under this name",
		"block":null}`)

	fragmentation := doc["fragmentation"].(map[string]any)
	if fragmentation["free"] != 1171. || fragmentation["holes"] != 6. || fragmentation["largest_hole"] != 300. {
		t.Error(fragmentation)
	}

	doc = runSimJSON(t, "allocate C 21", "mem", "--fit", "buddy", "--size", "256")
	expectJSON(t, "buddy", doc["steps"].([]any)[0],
		`{"op":"allocate","name":"C","size":21,"hole":256,"address":0,"error":null,"block":32}`)

	for _, args := range [][]string{
		{"--fit", "buddy", "--holes", "1,2"},
		{"--holes", "1,2", "--size", "3"},
		{"--holes", "1,x"},
		{"--holes", "0"},
		{"--size", "0"},
		{"--fit", "loose"},
		{"--align", "3"},
		{"--fit", "tlsf", "--header", "4"},
	} {
		if code, _, stderr := runSim(t, trace, append([]string{"mem", "--trace", "-"}, args...)...); code != cli.Usage {
			t.Errorf("%v: exit code %d, %s", args, code, stderr)
		}
	}
}

func TestSimSlabAllocatorPlacesObjects(t *testing.T) {
	doc := runSimJSON(t, "allocate A 7\nallocate B 10\nallocate C 11\nallocate D 1\n",
		"mem", "--fit", "slab", "--object", "10", "--per-slab", "2", "--size", "45")

	var addresses []any
	for _, s := range doc["steps"].([]any) {
		addresses = append(addresses, s.(map[string]any)["address"])
	}
	expectJSON(t, "addresses", addresses, "[0,10,null,20]")
	expectJSON(t, "slabs", doc["slabs"], `{"full":1,"partial":1,"empty":0}`)

	for _, args := range [][]string{
		{"--fit", "slab", "--holes", "3"},
		{"--fit", "first", "--object", "3"},
		{"--fit", "slab", "--object", "0"},
	} {
		if code, _, stderr := runSim(t, "allocate A 1", append([]string{"mem", "--trace", "-"},
			args...)...); code != cli.Usage {
			t.Errorf("%v: %d %s", args, code, stderr)
		}
	}
}
