//go:build !linux

package main

import (
	"context"
	"errors"
)

func stress(context.Context) error { return errors.New("only Linux can pause the tests") }
