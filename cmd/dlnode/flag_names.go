package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/format/field"
)

// withFormats adds a switch such as --json for each output format of a command. usages has their help texts, and format
// holds the default.
func withFormats(c *cobra.Command, format *string, usages map[string]string) *cobra.Command {
	chosen := map[string]*bool{}
	for name, text := range usages {
		chosen[name] = c.Flags().Bool(name, false, text)
	}
	c.PreRunE = func(*cobra.Command, []string) error {
		given := false
		for name, on := range chosen {
			if !*on {
				continue
			}
			if given {
				return errors.New("specify only one output format")
			}
			*format, given = name, true
		}
		return nil
	}
	return c
}

// foreignFlags maps the flags of other training tools to those that dlnode suggests instead.
var foreignFlags = map[string]string{"lr": "learning-rate", "model": "from"}

// suggestFlag adds the nearest flag of a command to the error of an unknown one.
func suggestFlag(c *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	name := unknown.GetSpecifiedName()
	if letters := unknown.GetSpecifiedShortnames(); letters != "" { // a long name after a single dash
		name = letters
	}
	names := visibleFlags(c)
	if own := foreignFlags[name]; slices.Contains(names, own) {
		name = own
	}
	if near := field.Nearest(name, names); near != "" && len(name) > 1 {
		return fmt.Errorf("%w (did you mean --%s?)", err, near)
	}
	return err
}
