package control

import "testing"

// A process allocates as often as it likes, by the strategy that it names, and frees by address.
func TestAllocateMemoryFollowsNamedStrategy(t *testing.T) {
	client := startGate(t, nil).newTextClient()
	for _, tc := range []struct{ message, want string }{
		// Holes of 100, 500, 200, 300 and 600 units, one unit apart.
		{`{"type": "ALLOCATE_MEMORY", "process": "a", "size": 100, "units": 1704}`, `"address":0,`},
		{`{"type": "ALLOCATE_MEMORY", "process": "wall", "size": 1}`, `"address":100,`},
		{`{"type": "ALLOCATE_MEMORY", "process": "a", "size": 500}`, `"address":101,`},
		{`{"type": "ALLOCATE_MEMORY", "process": "wall", "size": 1}`, `"address":601,`},
		{`{"type": "ALLOCATE_MEMORY", "process": "a", "size": 200}`, `"address":602,`},
		{`{"type": "ALLOCATE_MEMORY", "process": "wall", "size": 1}`, `"address":802,`},
		{`{"type": "ALLOCATE_MEMORY", "process": "a", "size": 300}`, `"address":803,`},
		{`{"type": "ALLOCATE_MEMORY", "process": "wall", "size": 1}`, `"address":1103,`},
		{`{"type": "ALLOCATE_MEMORY", "process": "b", "size": 600}`, `"free":0`},
		{`{"type": "FREE_MEMORY", "process": "a"}`, `"size":1100,`},
		{`{"type": "FREE_MEMORY", "process": "a", "address": 1104}`, `belongs to b`},
		{`{"type": "FREE_MEMORY", "process": "b", "address": 1104}`, `"external":0.6470588235294117,`},

		{`{"type": "ALLOCATE_MEMORY", "process": "c", "size": 212, "strategy": "best_fit"}`, `"address":803,`},
		{`{"type": "FREE_MEMORY", "process": "c", "address": 803}`, `"size":212`},
		{`{"type": "ALLOCATE_MEMORY", "process": "c", "size": 212, "strategy": "worst"}`, `"address":1104,`},
		{`{"type": "FREE_MEMORY", "process": "c", "address": 803}`, `"kind":"does not exist"`},
		{`{"type": "ALLOCATE_MEMORY", "process": "c", "size": 100, "strategy": "NEXT"}`, `"address":1316,`},
		{`{"type": "ALLOCATE_MEMORY", "process": "c", "size": 212}`, `"address":101,`},
		{`{"type": "ALLOCATE_MEMORY", "process": "c", "size": 1000}`, `the largest hole has 300`},
		{`{"type": "ALLOCATE_MEMORY", "process": "c", "size": 5000}`, `"next":"ask for less`},
		{`{"type": "ALLOCATE_MEMORY", "process": "c", "size": 8, "strategy": "buddy"}`, `"kind":"refused"`},
		{`{"type": "ALLOCATE_MEMORY", "process": "c", "size": 8, "strategy": "buddy", "memory": "m"}`,
			`"strategy":"buddy"`},
	} {
		client.checkAnswer(tc.message, tc.want)
	}
}
