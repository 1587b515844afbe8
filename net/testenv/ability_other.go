//go:build !linux

package testenv

import "errors"

func try(HostCapability) error { return errors.New("the test needs Linux") }
