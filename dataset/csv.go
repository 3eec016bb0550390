package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/field"
)

// CSV reads a table of numbers and names. Numbers are normalized by the training rows;
// names become one-hot vectors, and yes or no becomes 1 or 0. If neither Numeric nor
// Categorical is given, all columns but the target and Ignore are inputs, each read as what
// most of its training rows hold; columns that can't teach anything, such as row numbers,
// are left out with a warning.
//
// A few fields of a column of numbers may be something else. What stands for a missing
// value (an empty field, ?, -, NA, NaN, NULL, #DIV/0! and others) is treated as Missing
// says; other fields make a broken row. Numbers may have thousands separators, a currency
// or a unit.
//
// Columns in Pictures name picture files. Their pictures are inputs of their own, and the other
// columns together are the input "table": layers name them in their inputs.
type CSV struct {
	Table           `yaml:",inline"`
	RowOrder        `yaml:",inline"`
	Target          string   `yaml:"target" json:"target"`                                              // name of the column to predict
	Targets         []string `yaml:"targets,later" json:"targets,omitempty"`                            // names of several columns to predict, instead of target; numbers are one output together, and columns of classes need outputs
	TargetType      string   `yaml:"target_type,omitempty=class" json:"target_type"`                    // "class" or "number"; numbers are numbers in any case if the loss is one for numbers, such as mean_squared_error
	Numeric         []string `yaml:"numeric" json:"numeric"`                                            // columns of numbers
	Categorical     []string `yaml:"categorical" json:"categorical"`                                    // columns of names
	Names           []string `yaml:"names,later" json:"names,omitempty"`                                // columns of names that look like something else, such as postal codes, while the other columns are read as they look
	Ignore          []string `yaml:"ignore" json:"ignore"`                                              // columns that are not inputs
	Normalize       string   `yaml:"normalize" json:"normalize"`                                        // of numeric columns: "standard" (mean 0, standard deviation 1), "minmax" (0 to 1) or "none"
	NormalizeTarget string   `yaml:"normalize_target,later=standard" json:"normalize_target,omitempty"` // as normalize, of the numbers to predict; predictions and the mean errors are in the unit of the column again, the loss is not
	Missing         string   `yaml:"missing,later=error" json:"missing,omitempty"`                      // what a missing input does: "error" (the row is broken), "drop" (the row is skipped), or it becomes the "mean" or "median" of its column's training rows, and a name of its own in a column of names
	NAValues        NAValues `yaml:"na_values,later" json:"na_values,omitempty"`                        // other fields that stand for a missing value: [-999, unknown], or by column: {age: [99], income: [-1, refused]}
	Decimal         string   `yaml:"decimal,later=auto" json:"decimal,omitempty"`                       // the sign before decimals: "point", "comma", or "auto" for what the columns show
	Indicator       bool     `yaml:"indicator,later" json:"indicator,omitempty"`                        // whether another input says where a number was missing, for columns that lack some
	Dates           string   `yaml:"dates,later=ignore" json:"dates,omitempty"`                         // what columns of dates become: "ignore" (no input), "days" (since 1970) or "parts" (year, month, day, weekday and hour)
	DateOrder       string   `yaml:"date_order,later=auto" json:"date_order,omitempty"`                 // what is first in dates such as 1/2/2024: "day", "month", or "auto" for what the column shows

	Pictures  []string `yaml:"pictures,later" json:"pictures,omitempty"`      // columns that name picture files; each becomes an input with the column's name, and the other columns become the input table
	Directory string   `yaml:"directory,later" json:"-"`                      // what the names of the pictures are relative to; by default the directory of the table
	Size      []int    `yaml:"size,later=[256 256]" json:"size,omitempty"`    // height and width of the pictures in pixels
	Filter    string   `yaml:"filter,later=bilinear" json:"filter,omitempty"` // how pictures are resized, as in image_folder
	Color     string   `yaml:"color,later=rgb" json:"color,omitempty"`        // of the pictures: "rgb" or "gray"
}

// Kind returns "csv".
func (*CSV) Kind() string { return "csv" }

func newCSV() *CSV {
	return &CSV{Table: tableDefaults(), TargetType: "class", Normalize: "standard", NormalizeTarget: "standard", Missing: "error", Decimal: "auto", Dates: "ignore", DateOrder: "auto",
		Size: []int{256, 256}, Filter: "bilinear", Color: "rgb"}
}

// Validate implements [Spec].
func (c *CSV) Validate() error {
	errs := []error{
		c.check(),
		field.OneOf("target_type", c.TargetType, "class", "number"),
		field.OneOf("normalize", c.Normalize, "standard", "minmax", "none"),
		field.OneOf("normalize_target", c.normalizeTarget(), "standard", "minmax", "none"),
		field.OneOf("missing", c.missing(), "error", "drop", "mean", "median"),
		field.OneOf("decimal", c.decimal(), "auto", "point", "comma"),
		field.OneOf("dates", c.dates(), "ignore", "days", "parts"),
		field.OneOf("date_order", c.dateOrder(), "auto", "day", "month"),
	}
	if len(c.Pictures) > 0 {
		errs = append(errs, field.Check(len(c.Size) == 2, "size", c.Size, "height and width, such as [150, 150]"))
		if len(c.Size) == 2 {
			errs = append(errs, c.steps().Validate())
		}
	}
	if len(c.Targets) == 0 {
		errs = append(errs, field.Given("target", c.Target, "the name of a column"))
	} else {
		errs = append(errs, field.Check(c.Target == "", "targets", c.Targets, "either target or targets"))
	}
	seen := map[string]bool{c.Target: true}
	for _, list := range append([]columnList{{"targets", c.Targets}}, c.lists()...) {
		for i, name := range list.columns {
			errs = append(errs, field.Check(!seen[name], fmt.Sprintf("%s[%d]", list.field, i), name, "each column once, and not the target"))
			seen[name] = true
		}
	}
	if c.Numeric != nil || c.Categorical != nil {
		errs = append(errs, field.Check(len(c.Names) == 0, "names", c.Names, "none beside numeric and categorical, which list all inputs"))
	}
	return errors.Join(errs...)
}

// These return fields with their defaults, which the specs of other programs may lack.
func (c *CSV) missing() string         { return cmp.Or(c.Missing, "error") }
func (c *CSV) decimal() string         { return cmp.Or(c.Decimal, "auto") }
func (c *CSV) dates() string           { return cmp.Or(c.Dates, "ignore") }
func (c *CSV) dateOrder() string       { return cmp.Or(c.DateOrder, "auto") }
func (c *CSV) normalizeTarget() string { return cmp.Or(c.NormalizeTarget, "standard") }

// columnList is a field that lists names of columns.
type columnList struct {
	field   string
	columns []string
}

func (c *CSV) lists() []columnList {
	return []columnList{{"numeric", c.Numeric}, {"categorical", c.Categorical}, {"names", c.Names}, {"pictures", c.Pictures}, {"ignore", c.Ignore}}
}

// ToPredict returns the names of the columns to predict.
func (c *CSV) ToPredict() []string { return slices.Clone(c.targets()) }

// targets returns the names of the columns to predict.
func (c *CSV) targets() []string {
	if len(c.Targets) > 0 {
		return c.Targets
	}
	return []string{c.Target}
}

func (c *CSV) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	if numerics.Of(env.Numerics) == numerics.Released {
		if len(c.Pictures) > 0 {
			return nil, nil, fmt.Errorf("pictures: a run with numerics: %d can't read them (want a new run)", numerics.Released)
		}
		return c.decode(ctx, env, c, c.fill)
	}
	rows := c.Table
	rows.Shuffle = c.orderKey(c.Shuffle)
	return rows.decodeWith(ctx, env, c, c.hashPictures(ctx, env, &rows, c.Pictures), func(ctx context.Context, w *setWriter, t *table) error {
		return (&csvReader{CSV: c, env: env, w: w, grid: t.grid(), drops: failures{skip: true, total: t.bad.total}}).read(ctx)
	})
}

// listed reports whether the job lists the inputs itself.
func (c *CSV) listed() bool { return c.Numeric != nil || c.Categorical != nil }

// isTarget reports whether a column is one to predict.
func (c *CSV) isTarget(name string) bool { return slices.Contains(c.targets(), name) }
