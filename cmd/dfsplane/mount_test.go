package main

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	"dfs/cluster/admin"
)

func TestMountFinderFollowsDaemonStatus(t *testing.T) {
	var self admin.SelfStatus
	var statusErr error
	status := func(context.Context) (admin.Status, error) { return admin.Status{Self: self}, statusErr }
	findMount := daemonMountFinder(status)
	root := "X:" + string(filepath.Separator)

	for i, c := range []struct {
		self admin.SelfStatus
		err  error
		want string
	}{
		{admin.SelfStatus{}, errors.New("no daemon yet"), ""},
		{admin.SelfStatus{Mount: "X:"}, nil, ""},
		{admin.SelfStatus{Mount: "X:", Ready: true}, nil, root},
		{admin.SelfStatus{Mount: "X:"}, nil, root}, // without a lease the drive is still there
	} {
		self = c.self
		statusErr = c.err
		if findMount() != c.want {
			t.Errorf("step %d: the drive is at %q, want %q", i, findMount(), c.want)
		}
	}

	self = admin.SelfStatus{Ready: true}
	if got := daemonMountFinder(status)(); got != "" {
		t.Errorf("a peer without a mount has the drive at %q", got)
	}
}
