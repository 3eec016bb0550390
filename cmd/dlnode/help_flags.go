package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/draft"
)

// usualFlags lists the commands that have too many flags for one list, each with the flags that its help shows first.
// Every other flag of these commands must be in flagGroups.
var usualFlags = map[string]string{
	"train":           "from target output dir device threads",
	"init":            "from target output list",
	"tune":            "from target output dir workers threads",
	"launch":          "nodes dir device threads",
	"run":             "listen join name dir device threads",
	"join":            "stay resume name dir device threads",
	"service":         "listen join name dir device threads",
	"service join":    "stay resume name dir device threads",
	"eval":            "split on against json threads",
	"predict":         "output csv json keep top-k threshold threads",
	"generate":        "chat prompt json threads",
	"audit":           "sample seed from-start checkpoint device json threads",
	"bench allreduce": "nodes workers sizes all-reduce json threads",
}

// flagGroups sorts flags by their purpose. The help shows the groups, and the flags of each, in this order.
var flagGroups = []struct{ title, flags string }{
	{"Hyperparameters", strings.Join(draft.SettingNames, " ") + " optimizer"},
	{"Data", "task ids periods prompt where encoding job data data-cache as column pair image-dir " +
		"decimal date-order na-values missing"},
	{"Scores", "records threshold worst answers plots"},
	{"Generation", "system tools no-thinking max-tokens temperature top-k top-p repetition-penalty seed"},
	{"Measurement", "kinds time rounds transport tls rate"},
	{"Checkpoints", "fork checkpoints ephemeral"},
	{"Monitoring", "http advertise-http tensorboard health log-level log-format events no-scores"},
	{"Planning for several machines", "machines link"},
	{"Training on hosts through ssh", "hosts hostfile program"},
	{"Training on Kubernetes", "kubernetes " + podFlags},
	{"Cluster", "listen join shared name label expect expect-for min-nodes no-standby wait-for-state"},
	{"Network", "bind grpc advertise advertise-grpc zone all-reduce"},
	{"Security", "secret-file insecure tls-cert tls-key tls-ca"},
	{"Process", "background pin max-restarts leave-grace after-end left-code stopped-code supervised lifeline"},
}

// A flagSection is a heading of the help with its flags.
type flagSection struct {
	title string
	flags []*pflag.Flag
}

// The titles of the sections that are not in flagGroups.
const (
	usualTitle     = "Flags"
	ungroupedTitle = "Other flags"
)

// flagSections returns the flags of a command as its help, its manual page and the command reference list them.
func flagSections(c *cobra.Command) (sections []flagSection) {
	rest := visibleFlags(c)
	take := func(title string, names []string) {
		section := flagSection{title: title}
		for _, name := range names {
			if i := slices.Index(rest, name); i >= 0 {
				section.flags = append(section.flags, c.Flags().Lookup(name))
				rest = slices.Delete(rest, i, i+1)
			}
		}
		if section.flags != nil {
			sections = append(sections, section)
		}
	}
	if usual, ok := usualFlags[pathOf(c)]; ok {
		take(usualTitle, strings.Fields(usual+" help"))
		for _, g := range flagGroups {
			take(g.title, strings.Fields(g.flags))
		}
		take(ungroupedTitle, slices.Clone(rest))
	} else {
		take(usualTitle, slices.Clone(rest))
	}
	return sections
}

// visibleFlags returns the names of the flags that are not hidden, in the order in which the command defines them.
func visibleFlags(c *cobra.Command) (names []string) {
	fl := *c.Flags()
	fl.SortFlags = false
	fl.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	return names
}
