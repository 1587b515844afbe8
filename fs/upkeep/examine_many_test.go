package upkeep

import (
	"bytes"
	"context"
	"io"
	"reflect"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/net/clock/clocktest"
	"dfs/net/wire"
)

func TestExamineManyErrorAffectsOnlyItsOwnExtent(t *testing.T) {
	damagedReply := &ExamineReply{Live: blockset.Of(0, 9), Bad: blockset.Of(2, 1)}
	examine := func(_ context.Context, req ExtentHealthRequest) (*ExamineReply, error) {
		if req.Extent[0] == 2 {
			return &ExamineReply{}, io.ErrUnexpectedEOF
		}
		return damagedReply, nil
	}

	request := examineManyRequest{extents: []blockstore.ID{{1}, {2}, {3}}}
	sent := examineManyReply{examineUntilLimit(t.Context(), request, examine)}

	var got examineManyReply
	b := sent.Append(nil)
	if err := got.Decode(b); err != nil ||
		!reflect.DeepEqual(got.answers, []*ExamineReply{damagedReply, nil, damagedReply}) {
		t.Errorf("%v (%v)", got, err)
	}
	if got.Decode(b[:len(b)-1]) == nil {
		t.Error("a short answer is accepted")
	}
}

func TestExamineManyKeepsTimeAndFrameLimits(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var everyOtherBlock blockset.Set
		for b := uint32(0); b < blockstore.MaxBlocks; b += 2 {
			everyOtherBlock = append(everyOtherBlock, blockset.Run{First: b, End: b + 1})
		}
		request := &examineManyRequest{extents: make([]blockstore.ID, batchExtentsMax)}
		for delay, live := range map[time.Duration]blockset.Set{0: everyOtherBlock, time.Second: nil} {
			start := time.Now()
			answers := examineUntilLimit(t.Context(), *request,
				func(context.Context, ExtentHealthRequest) (*ExamineReply, error) {
					time.Sleep(delay)
					return &ExamineReply{Live: live}, nil
				})
			size := max(len(request.Append(nil)), len((&examineManyReply{answers}).Append(nil)))
			if len(answers) == 0 || size > wire.DefaultLimits(request.Kind()).Fields ||
				time.Since(start) >= examinePoll {
				t.Errorf("%d answers in %d bytes after %v", len(answers), size, time.Since(start))
			}
		}
	})
}

func TestExamineManyKeepsOldEncodingUnlessQuick(t *testing.T) {
	ids := []blockstore.ID{{1}, {2}}
	onlyIDs := (&extentDiskRequest{ids}).Append(nil)
	if got := (&examineManyRequest{extents: ids}).Append(nil); !bytes.Equal(got, onlyIDs) {
		t.Errorf("older peers cannot read %x", got)
	}

	var received examineManyRequest
	if err := received.Decode((&examineManyRequest{ids, true}).Append(nil)); err != nil {
		t.Fatal(err)
	}
	answers := examineUntilLimit(t.Context(), received,
		func(_ context.Context, m ExtentHealthRequest) (*ExamineReply, error) {
			if !m.Quick {
				t.Errorf("%v is read", m.Extent)
			}
			return &ExamineReply{}, nil
		})
	if len(answers) != len(ids) {
		t.Errorf("%d answers", len(answers))
	}
}
