package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/format/field"
)

// olderKey is the annotation of a flag with the names that earlier releases had for it. These names keep working.
// Neither completion nor suggestions offer them, and the help only says what replaces them.
const olderKey = "older"

// alias keeps old working as another name of a flag.
func alias(fl *pflag.FlagSet, name, old string) {
	fl.Lookup(name).Annotations = map[string][]string{olderKey: {old}}
	next := fl.GetNormalizeFunc()
	fl.SetNormalizeFunc(func(fl *pflag.FlagSet, given string) pflag.NormalizedName {
		if given == old {
			given = name
		}
		return next(fl, given)
	})
}

// olderSpellings returns the entries of the help for the older names of a command's flags.
func olderSpellings(c *cobra.Command) (entries []*pflag.Flag) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		for _, old := range f.Annotations[olderKey] {
			if i := slices.IndexFunc(entries, func(e *pflag.Flag) bool { return e.Name == old }); i >= 0 {
				entries[i].Usage += " or --" + f.Name
			} else {
				entries = append(entries, &pflag.Flag{Name: old, Usage: "use --" + f.Name, Value: funcFlag{}})
			}
		}
	})
	return entries
}

// withFormats adds a switch such as --json for each output format of a command. usages has their help texts, and format
// holds the default. --format NAME is the older spelling of all these switches.
func withFormats(c *cobra.Command, format *string, usages map[string]string) *cobra.Command {
	fl := c.Flags()
	fl.StringVar(format, "format", *format, "")
	fl.Lookup("format").Hidden = true
	chosen := map[string]*bool{}
	for name, text := range usages {
		chosen[name] = fl.Bool(name, false, text)
		fl.Lookup(name).Annotations = map[string][]string{olderKey: {"format"}}
	}
	c.PreRunE = func(*cobra.Command, []string) error {
		given := fl.Changed("format")
		for name, on := range chosen {
			if !*on {
				continue
			}
			if given && *format != name {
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
