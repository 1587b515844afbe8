package simcmd

import (
	"fmt"
	"io"

	"dfs/osmodel/alloc"
)

func memInputTable(ops []alloc.Op, unit alloc.Unit) *problemInputTable {
	s := &problemInputTable{Columns: []problemInputColumn{
		{
			Name:    "request",
			Choices: []string{"allocate", "free", "compact"},
		},
		{Name: "name", For: []string{"allocate", "free"}, Unique: true},
		{Name: "size", For: []string{"allocate"}},
	}}
	for _, op := range ops {
		size := ""
		if op.Verb == "allocate" {
			size = unit.Text(op.Size)
		}
		s.Rows = append(s.Rows, []string{op.Verb, op.Name, size})
	}
	return s
}

// addMemScenes draws the empty memory, and the memory after each request.
func addMemScenes(anim *solutionAnimation, r *alloc.Replay, ops []alloc.Op, title, note string) {
	formatSize := r.Unit.Text
	add := func(s animationScene, name, changedBlock string) bool {
		blocks := r.Blocks()
		if anim.exceedsItemLimit(len(blocks)/2, "blocks and as many holes") {
			return false
		}

		s.Memory = &sceneLane{Name: name}
		holes := anim.newQueue("holes")
		for _, b := range blocks {
			m := sceneLabel{Text: formatSize(b.Size), Tone: toneFaint}
			if b.Used {
				m = anim.colouredLabel(b.Name)
				m.Note = formatSize(b.Size)
				m.Tone = toneIf(b.Name == changedBlock, toneChanged)
				if b.Requested != b.Size {
					m.Note = formatSize(b.Requested) + " of " + formatSize(b.Size)
				}
			} else {
				holes.Items = append(holes.Items, sceneLabel{Text: m.Text, Note: "at " + r.AddressText(b.Start)})
			}
			s.Memory.Pieces = append(s.Memory.Pieces, chartLaneSegment{m, b.Start, b.End()})
		}

		anim.labelEnds(*s.Memory, r.AddressText)
		stats := r.Stats()
		s.Queues = []sceneQueue{holes}
		s.Figures = fmt.Sprintf("%s; external fragmentation %.1f %%, internal %.1f %%",
			formatFreeMemory(r), 100*stats.External, 100*stats.Internal) + note
		return anim.add(s)
	}

	if !add(animationScene{Text: title + ": nothing is allocated yet"}, "start", "") {
		return
	}
	for i, op := range ops {
		step := r.Do(op)
		s := animationScene{Text: asOneLine(func(w io.Writer) {
			writeMemStep(w, r, newAllocatorSimStep(step))
		}), Row: i + 1}
		if len(step.Grant.Splits) > 0 {
			s.Text += "; split into halves of " + joinWithCommas(formatEach(step.Grant.Splits, formatSize))
		}

		name := op.Verb + " " + op.Name
		changedBlock := op.Name
		if op.Verb == "allocate" {
			name += " " + formatSize(op.Size)
		}
		if step.Err != nil {
			s.Tone = toneBad
			name = name + ": fails"
			changedBlock = ""
		}
		if !add(s, name, changedBlock) {
			return
		}
	}
}
