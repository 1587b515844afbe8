package simcmd

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli"
	"dfs/osmodel/paging"
)

func formatReference(page string, write bool) string {
	if write {
		return page + "w"
	}
	return page
}

func pagingInputTable(flags *pflag.FlagSet, p paging.Problem) *problemInputTable {
	s := &problemInputTable{Columns: []problemInputColumn{{Name: "pages"}}}
	if flags.Changed("page-bytes") {
		s.Columns[0].Name = "addresses"
	}
	for _, r := range p.Refs[:min(len(p.Refs), inputTableRowsMax+1)] {
		s.Rows = append(s.Rows, []string{formatReference(p.Labels.Text(r.Page), r.Write)})
	}
	return s
}

// referenceScene returns the scene of reference i, with cells between the page and the mark of a fault. It counts the
// faults.
func referenceScene(d pagingResult, i int, cells []sceneLabel, faults *int) animationScene {
	step := d.Steps[i]
	s := animationScene{Text: asOneLine(func(w io.Writer) {
		writePagingStep(w, step, d.Labels)
	}), Tone: toneGood, Row: i + 1}
	faultMark := sceneLabel{}
	if step.Fault {
		*faults++
		s.Tone = toneBad
		faultMark = sceneLabel{Text: "F"}
	}
	s.Column = slices.Concat([]sceneLabel{{Text: formatReference(d.Labels.Text(step.Page), step.Write)}}, cells,
		[]sceneLabel{faultMark})
	s.Figures = fmt.Sprintf("so far %s, %s", cli.Count(*faults, "fault"), cli.Count(i+1-*faults, "hit"))
	return s
}

// pagingLegends explain the notes in the frames.
var pagingLegends = map[paging.Name]string{
	paging.Clock:        "; small: the reference bit; ▸ is the hand",
	paging.SecondChance: "; small: the reference bit",
	paging.LFU:          "; small: the uses since the page was loaded",
}

// addPagingScenes draws the frames after each reference. tlbs has the TLB after each one, if there is a TLB.
func addPagingScenes(
	anim *solutionAnimation, refs []paging.Ref, d pagingResult, tlbs [][]paging.Mapping, title string,
) {
	if anim.exceedsItemLimit(d.Frames, "frames") {
		return
	}

	anim.Rows = []string{"page"}
	for frame := range d.Frames {
		anim.Rows = append(anim.Rows, fmt.Sprintf("frame %d", frame))
	}
	anim.Rows = append(anim.Rows, "fault")

	policy := paging.Name(d.Policy)
	i := 0
	faults := 0
	_, _ = paging.Watch(refs, d.Frames, policy, func(step paging.Step, m paging.Memory) bool { // it had no error for d
		cells := frameCells(policy, m, d.Labels, d.Frames)
		cells[step.Frame].Tone = toneGood
		if step.Fault {
			cells[step.Frame].Tone = toneBad
		}

		s := referenceScene(d, i, cells, &faults)
		s.Figures = title + ": " + s.Figures + pagingLegends[policy]
		s.Queues = policyQueues(policy, m, d.Labels, i)
		if t := d.Steps[i]; t.Logical != nil {
			s.Text = fmt.Sprintf("address %d is on %s; physical address %d", *t.Logical, s.Text, *t.Physical)
			if i < len(tlbs) {
				s.Text += map[bool]string{false: "; TLB miss", true: "; TLB hit"}[*t.TLBHit]
				s.Queues = append(s.Queues, tlbQueue(tlbs[i], step.Page))
			}
		}
		i++
		return anim.add(s)
	})
}

func frameCells(policy paging.Name, m paging.Memory, labels paging.Labels, frames int) []sceneLabel {
	cells := make([]sceneLabel, frames)
	for k, frame := range m.Frames {
		cells[k].Text = formatReference(labels.Text(frame.Page), frame.Dirty)
		switch policy {
		case paging.Clock, paging.SecondChance:
			cells[k].Note = map[bool]string{false: "0", true: "1"}[frame.Referenced]
		case paging.LFU:
			cells[k].Note = fmt.Sprint(frame.Uses)
		}
	}
	if policy == paging.Clock {
		cells[m.Hand].Text = "▸" + cells[m.Hand].Text
	}
	return cells
}

// policyQueues shows how the policy will choose its next victim after reference i.
func policyQueues(policy paging.Name, m paging.Memory, labels paging.Labels, i int) []sceneQueue {
	q := sceneQueue{Name: "oldest first"}
	if policy == paging.LRU {
		q.Name = "least recent first"
	}
	for _, k := range m.Queue {
		q.Items = append(q.Items, sceneLabel{Text: labels.Text(m.Frames[k].Page)})
	}
	if policy == paging.OPT {
		q.Name = "next use"
		for _, frame := range m.Frames {
			next := "never"
			if frame.Next >= 0 {
				next = "in " + cli.Count(frame.Next-i, "step")
			}
			q.Items = append(q.Items, sceneLabel{Text: labels.Text(frame.Page), Note: next})
		}
	}
	if q.Items == nil {
		return nil
	}
	return []sceneQueue{q}
}

func tlbQueue(entries []paging.Mapping, page int64) sceneQueue {
	q := sceneQueue{"TLB", []sceneLabel{}}
	for _, e := range entries {
		q.Items = append(q.Items, sceneLabel{
			Text: fmt.Sprintf("page %d", e.Page),
			Note: fmt.Sprintf("frame %d", e.Frame),
			Tone: toneIf(e.Page == page, toneChanged),
		})
	}
	return q
}

// addWorkingSetScenes draws the set after each reference, in the order in which its pages came.
func addWorkingSetScenes(anim *solutionAnimation, steps []paging.WorkingSetStep, d pagingResult, window int) {
	if anim.exceedsItemLimit(d.Frames, "frames") {
		return
	}

	anim.Rows = slices.Concat([]string{"page", "set"}, make([]string, d.Frames-1), []string{"fault"})
	var set []int64
	faults := 0
	for i, step := range steps {
		set = slices.DeleteFunc(set, func(page int64) bool { return slices.Contains(step.Dropped, page) })
		pageTone := toneGood
		if step.Fault {
			set = append(set, step.Page)
			pageTone = toneBad
		}

		cells := make([]sceneLabel, d.Frames)
		for k, page := range set {
			cells[k] = sceneLabel{Text: d.Labels.Text(page), Tone: toneIf(page == step.Page, pageTone)}
		}

		s := referenceScene(d, i, cells, &faults)
		s.Figures += "; the set has " + cli.Count(step.Size, "page")
		s.Queues = []sceneQueue{anim.newQueue("window")}
		for _, before := range steps[max(0, i+1-window) : i+1] {
			s.Queues[0].Items = append(s.Queues[0].Items, sceneLabel{Text: d.Labels.Text(before.Page)})
		}
		if !anim.add(s) {
			return
		}
	}
}
