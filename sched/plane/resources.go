package plane

import "fmt"

// Resources are the needs of a task, the sum of several tasks' needs, or the offer of a peer. The bank's resources
// belong to no peer: see Amount.
type Resources struct {
	CPUs   uint64 // slots
	Memory uint64 // reserved bytes
	GPUs   uint64 // cards of any type
}

// Plus returns the sum of r and other.
func (r Resources) Plus(other Resources) Resources {
	return Resources{r.CPUs + other.CPUs, r.Memory + other.Memory, r.GPUs + other.GPUs}
}

// lacks is false for a resource that is not needed, even if more of it is used than offered.
func lacks(offered, needed, used uint64) bool { return needed > 0 && needed+used > offered }

// Fits reports whether the offer r has room for needs in addition to used.
func (r Resources) Fits(needs, used Resources) bool {
	return !lacks(r.CPUs, needs.CPUs, used.CPUs) && !lacks(r.Memory, needs.Memory, used.Memory) &&
		!lacks(r.GPUs, needs.GPUs, used.GPUs)
}

// IsLarge reports whether a task with the needs r may find no room on a peer that has room for a task without a size.
func (r Resources) IsLarge() bool { return !Resources{CPUs: 1}.Fits(r, Resources{}) }

// TooSmall says why the offer r would have no room for needs even without other tasks, or returns "".
func (r Resources) TooSmall(needs Resources) string {
	switch {
	case needs.CPUs > r.CPUs:
		return fmt.Sprintf("it gives tasks %d CPUs, and the task needs %d", r.CPUs, needs.CPUs)
	case needs.Memory > r.Memory:
		return fmt.Sprintf("it has %d MiB of memory for tasks, and the task needs %d", r.Memory>>20, needs.Memory>>20)
	case needs.GPUs > r.GPUs:
		return fmt.Sprintf("it offers %d GPUs, and the task needs %d", r.GPUs, needs.GPUs)
	}
	return ""
}

// TooBusy says why the offer r has no room for needs in addition to used, or returns "".
func (r Resources) TooBusy(needs, used Resources) string {
	switch {
	case lacks(r.CPUs, needs.CPUs, used.CPUs):
		return fmt.Sprintf("its tasks use %d of %d CPUs, and the task needs %d", used.CPUs, r.CPUs, needs.CPUs)
	case lacks(r.Memory, needs.Memory, used.Memory):
		return fmt.Sprintf("its tasks have reserved %d of %d MiB of memory, and the task needs %d", used.Memory>>20,
			r.Memory>>20, needs.Memory>>20)
	case lacks(r.GPUs, needs.GPUs, used.GPUs):
		return fmt.Sprintf("its tasks use %d of %d GPUs, and the task needs %d", used.GPUs, r.GPUs, needs.GPUs)
	}
	return ""
}
