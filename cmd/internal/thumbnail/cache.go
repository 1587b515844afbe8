package thumbnail

import "sync"

const keptCost = 200 // bytes of an entry without its picture

// pictureCache keeps the newest pictures. An empty one stands for ErrNone.
type pictureCache struct {
	most int // bytes

	mu    sync.Mutex
	kept  map[string][]byte
	order []string // the keys, oldest first
	bytes int
}

func newPictureCache(most int) *pictureCache {
	return &pictureCache{most: most, kept: map[string][]byte{}}
}

func (c *pictureCache) get(key string) (picture []byte, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	picture, known = c.kept[key]
	return picture, known
}

func (c *pictureCache) add(key string, picture []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.kept[key]; known {
		return
	}
	c.kept[key] = append([]byte(nil), picture...)
	c.order = append(c.order, key)
	for c.bytes += len(picture) + keptCost; c.bytes > c.most; c.order = c.order[1:] {
		c.bytes -= len(c.kept[c.order[0]]) + keptCost
		delete(c.kept, c.order[0])
	}
}
