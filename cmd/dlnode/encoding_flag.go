package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/charset"
)

// encodingFlag is the flag of commands that read texts without a job. It is called like the field of jobs.
type encodingFlag string

func (e *encodingFlag) add(c *cobra.Command) {
	c.Flags().Var(e, "encoding", "`name` of the text encoding if it is not Unicode, such as windows-1252 or shift_jis (default detected)")
}

// Set implements pflag.Value.
func (e *encodingFlag) Set(name string) error {
	if _, err := charset.Lookup(name); err != nil {
		return err
	}
	*e = encodingFlag(name)
	return nil
}

// String implements pflag.Value.
func (e *encodingFlag) String() string { return string(*e) }

// Type implements pflag.Value.
func (e *encodingFlag) Type() string { return "name" }

// suggestEncoding adds a hint about --encoding to the error of a text whose encoding can't be detected.
func suggestEncoding(err error) error {
	if errors.Is(err, dataset.ErrEncoding) {
		err = fmt.Errorf("%w\nFor this command, use the flag, for example: --encoding shift_jis", err)
	}
	return err
}
