// Package mounttest lets tests skip on machines that cannot mount.
package mounttest
