//go:build !linux

package testenv

import "errors"

func try(Ability) error { return errors.New("the test needs Linux") }
