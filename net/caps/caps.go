// Package caps declares the fixed sizes of queues, tables and batches that only a large drive reaches. Tests make them
// tiny, so that a few files cross them.
package caps

import "sync/atomic"

// TestShrinkableLimit is one such size.
type TestShrinkableLimit struct {
	name                 string
	normalSize, tinySize int
	reached              atomic.Bool
}

var (
	allLimits    []*TestShrinkableLimit
	useTinySizes atomic.Bool
)

// New declares a limit. Call it only in the declaration of a package's variable.
func New(name string, normalSize, tinySize int) *TestShrinkableLimit {
	c := &TestShrinkableLimit{name: name, normalSize: normalSize, tinySize: tinySize}
	allLimits = append(allLimits, c)
	return c
}

// Max returns the size.
func (l *TestShrinkableLimit) Max() int {
	if useTinySizes.Load() {
		return l.tinySize
	}
	return l.normalSize
}

// Full reports whether n items leave no room for another one.
func (l *TestShrinkableLimit) Full(n int) bool {
	full := n >= l.Max()
	if full {
		l.reached.Store(true)
	}
	return full
}

// Shrink makes all caps of the process tiny until a test ends. That test must not run in parallel with others.
func Shrink(t interface{ Cleanup(func()) }) {
	for _, c := range allLimits {
		c.reached.Store(false)
	}
	useTinySizes.Store(true)
	t.Cleanup(func() { useTinySizes.Store(false) })
}

// Reached tells for the name of each cap whether it was full since the last Shrink.
func Reached() map[string]bool {
	reached := map[string]bool{}
	for _, c := range allLimits {
		reached[c.name] = c.reached.Load()
	}
	return reached
}
