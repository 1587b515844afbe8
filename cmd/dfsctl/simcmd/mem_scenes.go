package simcmd

import (
	"fmt"
	"io"

	"dfs/cmd/internal/cli"
	"dfs/osmodel/alloc"
)

func memSheet(ops []alloc.Op) *sheet {
	s := &sheet{Columns: []sheetColumn{{Name: "request", Choices: []string{"allocate", "free", "compact"}},
		{Name: "name", For: []string{"allocate", "free"}, Unique: true}, {Name: "size", For: []string{"allocate"}}}}
	for _, op := range ops {
		size := ""
		if op.Verb == "allocate" {
			size = fmt.Sprint(op.Size)
		}
		s.Rows = append(s.Rows, []string{op.Verb, op.Name, size})
	}
	return s
}

// memScenes draws the empty memory, and the memory after each request.
func memScenes(f *film, a alloc.Allocator, ops []alloc.Op, title string) {
	r := alloc.NewReplay(a)
	add := func(s scene, name, touched string) bool {
		blocks := r.Blocks()
		if f.tooMany(len(blocks)/2, "blocks and as many holes") {
			return false
		}
		s.Memory = &lane{Name: name}
		holes := f.queue("holes")
		for _, b := range blocks {
			m := mark{Text: fmt.Sprint(b.Size), Tone: faint}
			if b.Used {
				m = f.named(b.Name)
				m.Note, m.Tone = fmt.Sprint(b.Size), toneIf(b.Name == touched, changed)
				if b.Requested != b.Size {
					m.Note = fmt.Sprintf("%d of %d", b.Requested, b.Size)
				}
			} else {
				holes.Items = append(holes.Items, mark{Text: m.Text, Note: fmt.Sprintf("at %d", b.Start)})
			}
			s.Memory.Pieces = append(s.Memory.Pieces, piece{m, b.Start, b.End()})
		}
		st := r.Stats()
		s.Queues = []queue{holes}
		s.Figures = fmt.Sprintf("free %d in %s, the largest %d; external fragmentation %.1f %%, internal %.1f %%",
			st.Free, cli.Count(st.Holes, "hole"), st.LargestHole, 100*st.External, 100*st.Internal)
		return f.add(s)
	}
	if !add(scene{Text: title + ": nothing is allocated yet"}, "start", "") {
		return
	}
	for i, op := range ops {
		step := r.Do(op)
		s := scene{Text: sentence(func(w io.Writer) { memLine(w, newMemStep(step)) }), Row: i + 1}
		if len(step.Grant.Splits) > 0 {
			s.Text += "; split into halves of " + commas(step.Grant.Splits)
		}
		name, touched := op.Verb+" "+op.Name, op.Name
		if op.Verb == "allocate" {
			name = fmt.Sprintf("%s %d", name, op.Size)
		}
		if step.Err != nil {
			s.Tone, name, touched = bad, name+": fails", ""
		}
		if !add(s, name, touched) {
			return
		}
	}
}
