// Package guest runs dfs in an emulated Debian 12, under systemd and on Debian's kernels. `make test-guest` runs its
// scenarios. They need root, and no hardware virtualisation.
//
// The guest has no network. It boots from a copy of a cached image, and finds the files of a test on a second disk, at
// /given. One of them is the agent, which runs the test's commands.
//
// The guest's clock counts a nanosecond for each instruction. So dfs sees one core of constant speed, however busy the
// host is, and the guest's time-outs do not depend on the host. A busy second of the guest takes 10 to 20 s.
package guest
