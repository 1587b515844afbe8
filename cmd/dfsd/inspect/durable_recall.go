package inspect

import (
	"context"
	"sync"

	"dfs/fs/meta"
	"dfs/net/clock"
)

// recallsAtOnce limits the concurrent requests of recallBelow.
const recallsAtOnce = 16

// recallBelow asks other mounts to end their delegations of top and below it. With one recall for each question, a wait
// would walk the tree once for each delegation. It reads the newest state, since a recall brings new files to light and
// ends the delegations of neighbours.
func (in *Inspector) recallBelow(ctx context.Context, top meta.Inode) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	var silent sync.Map // sessions that are not asked again; the delegations of a dead mount end with its lease
	turns := make(chan struct{}, recallsAtOnce)
	walk := descent{list: func(dir meta.Ino, after meta.Cursor, most int) ([]meta.Dentry, error) {
		requests.Wait()
		v, err := in.Store.NewestImage()
		if err != nil {
			return nil, err
		}
		defer v.Close()
		entries, _ := v.List(dir, after, most) // it may be gone; the next question reports other errors
		return entries, nil
	}}
	_, err := walk.run(meta.Dentry{Inode: top}, func(e meta.Dentry) (bool, error) {
		i := e.Inode
		if _, skip := silent.Load(i.DelegatedTo); i.DelegatedTo != 0 && !in.ours(i) && !skip {
			turns <- struct{}{}
			requests.Go(func() {
				if in.Recall(ctx, i.DelegatedTo, i.Ino) != nil {
					silent.Store(i.DelegatedTo, true)
				}
				clock.Sleep(ctx, askAgain)
				<-turns
			})
		}
		return ctx.Err() == nil, nil
	})
	return err
}
