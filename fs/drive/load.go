package drive

import (
	"context"

	"dfs/fs/mount/load"
	"dfs/net/fault"
)

// loadSampler is an OSMountFrontend that knows the users and programs behind its requests.
type loadSampler interface {
	SampleLoad(context.Context) (load.Sample, error)
}

// SampleLoad returns what each user and program has asked of this mount in the last seconds. It may wait for a second.
// The error is fault.NotExist if the drive is not mounted.
func (d *Mount) SampleLoad(ctx context.Context) (load.Sample, error) {
	front := d.front()
	if front == nil || d.Unmounted.Load() {
		return load.Sample{}, fault.New("top", fault.NotExist, "the drive is not mounted")
	}

	sampler, ok := front.(loadSampler)
	if !ok {
		return load.Sample{}, fault.New("top", fault.Unsupported, "only mounts on Linux count their users")
	}
	return sampler.SampleLoad(ctx)
}
