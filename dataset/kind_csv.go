package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash"
	"maps"
	"os"
	"slices"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/urls"
)

// CSV reads a table of numeric and categorical columns. It normalizes numeric columns using statistics computed on the training
// set, one-hot encodes categorical columns, and converts boolean columns to 1 or 0. By default, every column is a feature, except
// for the target and the columns listed in Ignore. The type of each feature is inferred from the training rows. To select the
// features explicitly, set Numeric or Categorical. Uninformative columns, such as row IDs, are dropped.
//
// The values in a numeric column may include thousands separators, a currency symbol or a unit. A numeric column may also contain a
// small number of non-numeric values. Missing-value markers (such as an empty field, ?, -, NA, NaN, NULL and #DIV/0!) are handled
// according to the Missing field. Any other non-numeric value makes the row invalid.
//
// The columns listed in Pictures contain image file paths, and the columns listed in Texts contain free text. Each of these columns
// is a separate model input, and the remaining columns together form an input named "table". To connect a layer to one of these
// inputs, list the input's name in the layer's "inputs" field.
//
// The columns listed in IDs identify things such as users and items, and may have any number of values. They form the
// input "ids", which has one index per column, for an embedding with IDBins rows.
type CSV struct {
	Table           `yaml:",inline"`
	RowOrder        `yaml:",inline"`
	RowRoles        `yaml:",inline"`
	Target          string   `yaml:"target" json:"target"`                                              // name of the target column
	Targets         []string `yaml:"targets,later" json:"targets,omitempty"`                            // names of multiple target columns, used instead of Target; numeric targets form a single output, and categorical targets require the "outputs" field
	TargetType      string   `yaml:"target_type,omitempty=class" json:"target_type"`                    // "class" for classification or "number" for regression; with a regression loss, such as mean_squared_error, a numeric target is always treated as a regression target
	Numeric         []string `yaml:"numeric" json:"numeric"`                                            // numeric feature columns; if this or categorical is set, only the listed columns are used, unless this lists only columns of ids
	Categorical     []string `yaml:"categorical" json:"categorical"`                                    // categorical feature columns; if this or numeric is set, only the listed columns are used
	Names           []string `yaml:"names,later" json:"names,omitempty"`                                // columns to treat as categorical regardless of their content, such as postal codes; the types of the other columns are still inferred
	Ignore          []string `yaml:"ignore" json:"ignore"`                                              // columns to exclude from the features
	Normalize       string   `yaml:"normalize" json:"normalize"`                                        // normalization of numeric columns: "standard" (mean 0, standard deviation 1), "robust" (median 0, interquartile range 1), "asinh" (the same, with logarithmic tails and without isolated outliers), "minmax" (0 to 1) or "none"
	NormalizeTarget string   `yaml:"normalize_target,later=standard" json:"normalize_target,omitempty"` // normalization of regression targets: "standard", "minmax", "none", or "log" to standardize the logarithm of a single positive target; predictions and mean errors are reported in the original units, but the loss is not
	Missing         string   `yaml:"missing,later=error" json:"missing,omitempty"`                      // how to handle a missing feature: "error" (the row is invalid), "drop" (skip the row), or impute the "mean" or "median" of the training rows, in which case missing categorical values are treated as a separate category
	NAValues        NAValues `yaml:"na_values,later" json:"na_values,omitempty"`                        // additional missing-value markers, for all columns ([-999, unknown]) or per column ({age: [99], income: [-1, declined]})
	Decimal         string   `yaml:"decimal,later=auto" json:"decimal,omitempty"`                       // decimal separator: "point", "comma", or "auto" to detect it
	Indicator       bool     `yaml:"indicator,later" json:"indicator,omitempty"`                        // whether to add a missing-value indicator feature for each numeric column that has missing values
	Dates           string   `yaml:"dates,later=ignore" json:"dates,omitempty"`                         // how to encode date columns: "ignore" (drop them), "days" (days since 1970) or "parts" (year, month, day, weekday and hour)
	DateOrder       string   `yaml:"date_order,later=auto" json:"date_order,omitempty"`                 // which comes first in dates such as 1/2/2024: "day", "month", or "auto" to detect it

	Pictures  []string `yaml:"pictures,later" json:"pictures,omitempty"`      // columns that contain paths of image files; each becomes a model input named after the column, and the other columns form the input "table"
	Directory string   `yaml:"directory,later" json:"-"`                      // base directory of the image paths; by default the directory of the table
	Size      []int    `yaml:"size,later=[256 256]" json:"size,omitempty"`    // height and width to resize the images to, in pixels
	Filter    string   `yaml:"filter,later=bilinear" json:"filter,omitempty"` // resampling filter for resizing the images, as in image_folder
	Color     string   `yaml:"color,later=rgb" json:"color,omitempty"`        // color mode of the images: "rgb" or "gray"
	Resizing  `yaml:",inline"`

	Texts       []string      `yaml:"texts,later,omitempty" json:"texts,omitempty"`               // columns that contain free text; each becomes a model input named after the column, and all share one vocabulary
	TextOptions *text.Options `yaml:"text_options,later,omitempty" json:"text_options,omitempty"` // how the texts are tokenized, with the fields and defaults of text_csv, such as num_words and maxlen

	IDs    []string `yaml:"ids,later,omitempty" json:"ids,omitempty"`         // columns of IDs, which are hashed to the rows of one embedding and form the input "ids"; those that numeric also lists are numeric features too
	IDBins int      `yaml:"id_bins,later,omitempty" json:"id_bins,omitempty"` // number of rows that the IDs are hashed to, at most 16777216; 1048576 by default

	// Columns with ID lists, such as [{column: genres, maxlen: 16, bins: 4096}]. Each is the input list_COLUMN, for an
	// embedding of its own.
	IDLists []IDList `yaml:"id_lists,later,omitempty" json:"id_lists,omitempty"`

	// Numeric columns with a long tail, such as counts. A value x becomes log(1 + |x|), with the sign of x, before it
	// is normalized.
	Log1p []string `yaml:"log1p,later,omitempty" json:"log1p,omitempty"`

	// Regression targets that cannot be negative, such as counts and prices. A prediction below 0 becomes 0.
	NonNegative []string `yaml:"non_negative,later,omitempty" json:"non_negative,omitempty"`

	// The cycles of date columns that are features, such as {time: [hour, weekday]}: "hour", "weekday", "day" (of the
	// month) and "month". Each is encoded as a sine and a cosine. The field dates does not apply to these columns.
	Cycles map[string][]string `yaml:"cycles,later,omitempty" json:"cycles,omitempty"`

	// Columns of times, as dates or as numbers such as Unix seconds. Each is a numeric feature that is clamped to its
	// range outside the test set, so that it is not extrapolated. The field dates does not apply to these columns.
	Trends []string `yaml:"trends,later,omitempty" json:"trends,omitempty"`

	// Whether each node reads the row groups of Parquet files when it needs them, instead of one node decoding the
	// whole table first. The preprocessing is then fitted to a sample. It is required if path is s3://BUCKET/PREFIX.
	InPlace bool `yaml:"in_place,later,omitempty" json:"in_place,omitempty"`

	// Learns the table in the order of time, and continues when it has new parts. It requires in_place.
	Periods *Periods `yaml:"periods,later,omitempty" json:"periods,omitempty"`
}

// Kind returns "csv".
func (*CSV) Kind() string { return "csv" }

func (c *CSV) descriptor() descriptor {
	d := c.describe()
	d.Set = trait.Set{Samples: trait.Rows, Text: c.TextOptions, Resize: c.resize(&c.Size, &c.Filter, &c.Color), Fields: c.jobFields}
	d.StandardizesTargets = c.NormalizeTarget != "minmax" && c.NormalizeTarget != "none"
	if c.Periods != nil {
		d.Periods = c.asLog
	}
	d.ByTime, d.followsLoss = c.SplitByTime != "", func(int) bool { return true }
	d.open, d.adopts, d.rows = c.open, allIf(c.accepts), c.tableSource
	d.forPath, d.openFor, d.detect, d.rank = c.forPath, c.openFor, detectCSV, labeledData
	return d
}

func detectCSV(_ context.Context, p *probe) (*Guess, error) {
	t, err := p.labeled()
	if t == nil || t.OnlyText {
		return nil, err
	}
	return t.csvGuess(), nil
}

// csvGuess returns the guess for a table whose features are not only a text.
func (t *labeledRows) csvGuess() *Guess {
	spec := newCSV()
	spec.Table, spec.RowRoles, spec.Targets, spec.Ignore, spec.Pictures = t.rows, t.roles(), t.Targets, t.Ignore, t.Images
	if len(t.Targets) == 1 {
		spec.Target, spec.Targets = t.Targets[0], nil
	}
	if t.Texts != nil {
		spec.Texts, spec.TextOptions = t.Texts, &t.TextOptions
	}
	spec.Names, spec.Log1p = t.Categories, t.Log1p
	spec.KeepOrder = t.keepOrder
	spec.Cycles, spec.Trends = t.Cycles, t.Trends
	spec.IDs, spec.Numeric, spec.IDBins = t.IDs, t.NumericIDs, t.IDBins
	spec.NonNegative = t.NonNegative
	spec.Normalize = cmp.Or(t.Normalize, spec.Normalize)
	spec.IDLists = mapped(t.IDLists, listOf)
	spec.NAValues, spec.Indicator = t.Markers, t.Indicator
	spec.DateOrder = cmp.Or(t.DateOrder, spec.DateOrder)
	if t.Impute {
		spec.Missing = "median"
	}
	if t.Images != nil {
		spec.Size, spec.Color = []int{t.Size.Side, t.Size.Side}, t.Size.Color
		spec.Resizing = resizingFor(t.Size)
	}
	return t.guess(spec)
}

func (c *CSV) jobFields(published bool) trait.Fields {
	f := c.fields()
	if c.InPlace {
		f.Add("in_place", true, "each node reads its own row groups, and nothing is converted first")
	}
	c.Periods.addTo(&f)
	if c.KeepOrder {
		f.Add("keep_order", true, "the last rows are held out")
	}
	f.Add("targets", c.Targets, "the columns to predict")
	f.Add("target", c.Target, "the column to predict")
	if len(c.Pictures) > 0 {
		f.Add("images", c.Pictures[0], "the column of images or image file names")
		c.Resizing.addFields(&f, c.Size, c.Color, published)
	}
	if len(c.Texts) > 0 {
		var options trait.Fields
		addTextOptions(&options, c.TextOptions, published)
		f.Add("texts", c.Texts, "columns of free text, each of which is an input of the model")
		f.Add("text_options", options, "")
	}
	if len(c.IDs) > 0 {
		f.Add("ids", c.IDs, "columns whose values are hashed to the rows of an embedding")
		f.Add("id_bins", cmp.Or(c.IDBins, tabular.DefaultIDBins), "the number of those rows")
		f.Add("numeric", c.Numeric, "IDs that are also numeric features")
	}
	f.Add("id_lists", mapped(c.IDLists, IDList.fields), "the last maxlen IDs of a list are hashed to bins rows")
	f.Add("log1p", c.Log1p, "columns with a long tail, of which the model gets log(1 + x)")
	scaling := "each numeric column gets median 0 and interquartile range 1"
	if c.Normalize == tabular.Asinh {
		scaling = "numbers are scaled robustly, with logarithmic tails, and level off beyond the training range"
	}
	f.Add("normalize", unless(c.Normalize, "standard"), scaling)
	f.Add("non_negative", c.NonNegative, "targets whose predictions are at least 0")
	f.Add("normalize_target", unless(c.NormalizeTarget, "standard"), "the model learns relative errors; with standard, it learns the mean")
	f.Add("names", c.Names, "columns that are categorical although they hold numbers")
	_, markers := c.NAValues.Strings()
	f.Add("na_values", markers, `numbers that mark missing values; [""] declares them real`)
	if c.Indicator {
		f.Add("indicator", true, "a further feature tells the model which values are missing")
	}
	f.Add("missing", unless(c.Missing, "error"), "how missing values are imputed; drop skips the row")
	f.Add("dates", unless(c.Dates, "ignore"), "the year, month, day, weekday and hour are features")
	f.Add("date_order", unless(c.DateOrder, "auto"), "which comes first in dates such as 1/2/2024")
	f.Add("cycles", c.Cycles, "the cycles that the dates cover several times")
	f.Add("trends", c.Trends, "times, which are clamped to the range of the training data")
	if len(c.Ignore) > 0 {
		f.Add("ignore", c.Ignore, "columns to exclude from the features")
	} else {
		f.Suggest("ignore: [NAME] # columns to exclude from the features")
	}
	c.RowRoles.addTo(&f)
	if !c.InPlace {
		addSplit(&f, c.TestSplit, c.OnBroken)
		return f
	}
	addSplit(&f, c.TestSplit, "fail")
	f.Add("on_broken", unless(c.OnBroken, "fail"), "an invalid row gets a warning; with fail, it would end the run")
	return f
}

func newCSV() *CSV {
	return &CSV{Table: tableDefaults(), TargetType: "class", Normalize: "standard", NormalizeTarget: "standard", Missing: "error", Decimal: "auto", Dates: "ignore", DateOrder: "auto",
		Size: []int{256, 256}, Filter: "bilinear", Color: "rgb"}
}

// Validate implements [Spec].
func (c *CSV) Validate() error {
	o := c.options(Env{})
	errs := []error{
		c.check(), c.checkInPlace(), c.checkPeriods(), c.RowRoles.validate(o.TargetNames()),
		field.Within("text_options", o.TextOptions.Validate()),
		field.OneOf("target_type", c.TargetType, "class", "number"),
		field.OneOf("normalize", c.Normalize, "standard", tabular.Robust, tabular.Asinh, "minmax", "none"),
		field.OneOf("normalize_target", o.NormalizeTarget, "standard", "minmax", "none", "log"),
		field.Check(o.NormalizeTarget != "log" || len(c.Targets) < 2, "normalize_target", o.NormalizeTarget, "standard, minmax or none with several targets"),
		field.OneOf("missing", o.Missing, "error", "drop", "mean", "median"),
		field.OneOf("decimal", o.Decimal, "auto", "point", "comma"),
		field.OneOf("dates", o.Dates, "ignore", "days", "parts"),
		field.OneOf("date_order", o.DateOrder, "auto", "day", "month"),
		c.checkCycles(),
	}
	if len(c.Pictures) > 0 {
		errs = append(errs, field.Check(len(c.Size) == 2, "size", c.Size, "height and width, such as [150, 150]"))
		if len(c.Size) == 2 {
			errs = append(errs, o.ImageSteps.Validate())
		}
	}
	if len(c.Targets) == 0 {
		errs = append(errs, field.Given("target", c.Target, "the name of a column"))
	} else {
		errs = append(errs, field.Check(c.Target == "", "targets", c.Targets, "either target or targets"))
	}
	for i, name := range c.NonNegative {
		errs = append(errs, field.OneOf(fmt.Sprintf("non_negative[%d]", i), name, o.TargetNames()...))
	}
	seen := map[string]bool{c.Target: true}
	for _, list := range o.Lists() {
		for i, name := range list.Columns {
			if list.Field == "ids" && slices.Contains(c.Numeric, name) && slices.Index(c.IDs, name) == i {
				continue
			}
			errs = append(errs, field.Check(!seen[name], fmt.Sprintf("%s[%d]", list.Field, i), name, "each column once, and not the target"))
			seen[name] = true
		}
	}
	inputs := append(mapped(c.Pictures, tabular.InputName), tabular.InputTable)
	if len(c.IDs) > 0 {
		inputs = append(inputs, tabular.InputIDs)
	}
	for i, name := range mapped(c.Texts, tabular.InputName) {
		errs = append(errs, field.Check(!slices.Contains(inputs, name), fmt.Sprintf("texts[%d]", i), name, "a name that no other input has (rename the column)"))
		inputs = append(inputs, name)
	}
	errs = append(errs, field.Check(c.TextOptions == nil || len(c.Texts) > 0, "texts", c.Texts, "the text columns, since text_options is set"))
	errs = append(errs, c.checkLists(inputs),
		field.Check(c.IDBins == 0 || len(c.IDs) > 0, "ids", c.IDs, "the ID columns, since id_bins is set"),
		field.Check(c.IDBins >= 0 && c.IDBins <= tabular.MaxIDBins, "id_bins", c.IDBins, "1 to 16777216"))
	if o.Listed() {
		errs = append(errs, field.Check(len(c.Names) == 0, "names", c.Names, "an empty list when numeric or categorical is set, since they list all features"))
	}
	return errors.Join(errs...)
}

// checkCycles returns an error for each cycle that does not exist.
func (c *CSV) checkCycles() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(c.Cycles)) {
		cycles := c.Cycles[name]
		errs = append(errs, field.Check(len(cycles) > 0, "cycles."+name, cycles, "at least one cycle, such as [hour]"))
		for _, cycle := range cycles {
			errs = append(errs, field.OneOf("cycles."+name, cycle, tabular.Cycles...))
		}
	}
	return errors.Join(errs...)
}

// options returns the settings for fitting the preprocessing. It fills in defaults, which a spec built in Go may omit.
func (c *CSV) options(env Env) tabular.Options {
	o := tabular.Options{
		Target: c.Target, Targets: c.Targets, TargetType: c.TargetType, Loss: env.Target, Losses: env.Targets,
		Numeric: c.Numeric, Categorical: c.Categorical, Names: c.Names, Pictures: c.Pictures, Ignore: c.Ignore,
		Normalize: c.Normalize, NormalizeTarget: cmp.Or(c.NormalizeTarget, "standard"), Decimal: cmp.Or(c.Decimal, "auto"),
		Missing: cmp.Or(c.Missing, "error"), Indicator: c.Indicator, NAValues: c.NAValues,
		Dates: cmp.Or(c.Dates, "ignore"), DateOrder: cmp.Or(c.DateOrder, "auto"),
		Directory: env.at(c.Directory), ImageSteps: picture.Steps{Color: c.Color, Filter: c.Filter, CropPct: c.CropPct, Rounding: c.Rounding, Numerics: numerics.NewestReading},
		Texts: c.Texts, TextOptions: text.Default(), MultiLabel: c.MultiLabel, SampleWeight: c.SampleWeight,
		Grouping: tabular.Grouping{Time: c.SplitByTime, Group: c.SplitByGroup, Shuffle: c.orderKey(c.Shuffle), TestSplit: c.TestSplit},
		IDs:      c.IDs, IDBins: cmp.Or(c.IDBins, tabular.DefaultIDBins),
		Log1p: c.Log1p, NonNegative: c.NonNegative,
		Cycles: c.Cycles, Trends: c.Trends,
		IDLists:  mapped(c.IDLists, IDList.unfitted),
		Numerics: numerics.Of(env.Numerics),
		Grows:    c.Periods != nil,
	}
	if c.TextOptions != nil {
		o.TextOptions = *c.TextOptions
	}
	o.TextOptions.Unicode = text.NFC
	if len(c.Size) == 2 {
		o.ImageSteps.Height, o.ImageSteps.Width = c.Size[0], c.Size[1]
	}
	o.ImageSteps.Transparency = cmp.Or(c.Transparency, defaultTransparency(env.Numerics))
	return o
}

// ToPredict returns the names of the target columns.
func (c *CSV) ToPredict() []string {
	o := c.options(Env{})
	return slices.Clone(o.TargetNames())
}

func (c *CSV) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	if c.InPlace {
		return c.openTable(ctx, env, nil)
	}
	if (tabular.UsesQuantiles(c.Normalize) || len(c.NonNegative) > 0) && numerics.NoColumnRanges.In(env.Numerics) {
		const text = "normalize: robust or asinh, and non_negative, are not supported by runs with numerics: %d " +
			"(start a new run)"
		return nil, nil, fmt.Errorf(text, env.Numerics)
	}
	if len(c.Log1p) > 0 && numerics.NoColumnRanges.In(env.Numerics) {
		return nil, nil, fmt.Errorf("log1p: not supported by runs with numerics: %d (start a new run)", env.Numerics)
	}
	if len(c.Cycles)+len(c.Trends) > 0 && numerics.NoColumnRanges.In(env.Numerics) {
		const text = "cycles and trends are not supported by runs with numerics: %d (start a new run)"
		return nil, nil, fmt.Errorf(text, env.Numerics)
	}
	if numerics.PlainColumns.In(env.Numerics) {
		if len(c.Pictures) > 0 {
			return nil, nil, fmt.Errorf("pictures: image columns are not supported by runs with numerics: %d (start a new run)", env.Numerics)
		}
		if len(c.IDs)+len(c.IDLists) > 0 {
			const text = "ids: ID columns are not supported by runs with numerics: %d (start a new run)"
			return nil, nil, fmt.Errorf(text, env.Numerics)
		}
		if err := c.RowRoles.rejectInOldReader(env, len(c.Texts) > 0); err != nil {
			return nil, nil, err
		}
		return decodeRecords(ctx, env, c, nil, c.fillNumerics2)
	}
	own, err := c.withTokenizer(env)
	if err != nil {
		return nil, nil, err
	}
	o, images := own.fittingOptions(env), c.Pictures
	if o.Given.Features != nil {
		images = pictureNames(o.Given.Features)
	}
	return decodeRecords(ctx, env, own, c.hashImages(ctx, env, images), func(ctx context.Context, w *setWriter, t *source.Records) error {
		return fillTable(ctx, env, w, t, o, tableInfo)
	})
}

// withTokenizer returns a copy of c whose text options have the tokenizer that they name.
func (c *CSV) withTokenizer(env Env) (*CSV, error) {
	own := *c
	if c.TextOptions == nil {
		return &own, nil
	}
	options, err := withTokenizer(env, *c.TextOptions)
	own.TextOptions = &options
	return &own, err
}

// fittingOptions is like options, with the preprocessing of env.Fitted.
func (c *CSV) fittingOptions(env Env) tabular.Options {
	o := c.options(env)
	if m := env.Fitted; m != nil {
		o.Given = tabular.Given{Features: m.Preprocess.Table, Targets: givenTargets(m.labels())}
	}
	return o
}

func (c *CSV) tableSource(env Env, other *Other) (*source.Table, error) {
	columns := slices.Concat(c.ToPredict(), c.Categorical, c.Names, c.IDs, mapped(c.IDLists, IDList.name))
	src, err := c.sourceFor(tableUse{order: c.RowOrder, roles: c.RowRoles, columns: columns}, env, other)
	src.Needs, src.Format.Select = c.needs(env, other), c.selection(env, other, src.Filter)
	src.Format.ValueNumerics = valueNumerics(env, other)
	return src, err
}

func (*CSV) accepts(steps *Preprocess) bool { return steps.Table != nil }

// forPath needs the spec of the job, which names the targets.
func (c *CSV) forPath(o *Other, path string, job Spec) Spec {
	if o.Like.samples() != trait.Rows || job != c {
		return nil
	}
	o.time = c.SplitByTime
	spec := newCSV()
	spec.Table, spec.Target, spec.Targets, spec.SampleWeight = c.at(path), c.Target, c.Targets, c.SampleWeight
	spec.InPlace = urls.IsBucket(path) || c.InPlace && parts.AreAt(path)
	return spec
}

// openFor reads a table of features. Images that are not next to the table are looked for in o.Directory.
func (c *CSV) openFor(ctx context.Context, env Env, o *Other) (train, test Dataset, err error) {
	if !c.accepts(o.steps()) {
		return nil, nil, o.wrongKind("a table")
	}
	if c.InPlace {
		train, test, err := c.openTable(ctx, env, o)
		if err != nil {
			return nil, nil, err
		}
		return o.splitOf(train, test)
	}
	options, images := c.options(env), pictureNames(o.Like.Preprocess.Table)
	options.Given = tabular.Given{Features: o.Like.Preprocess.Table, Targets: evaluatedTargets(o.Like)}
	if len(o.Like.Labels) > 0 {
		options.Targets = mapped(o.Like.Labels, func(l Label) string { return l.Name })
	}
	if options.Given.Targets == nil { // numerics version 2 does not normalize its target
		options.Given.Targets = []tabular.GivenTarget{{Column: Column{Scale: 1}}}
	}
	return decodeRecords(ctx, env, o, c.hashImages(ctx, env, images), func(ctx context.Context, w *setWriter, g *source.Records) error {
		places, err := match.Columns(g.Header, false, append(images, options.TargetNames()...)...)
		if err != nil {
			return err
		}
		if len(images) > 0 && options.Directory == "" && !(tabular.Table{Records: g}).HasImage("", g.Rows(o.Part)[0], places[0]) {
			options.Directory = env.at(o.Directory)
		}
		return o.fillTable(ctx, env, w, g, options)
	})
}

// hashImages returns a function that adds the images in the given columns to a hash, or nil if there are no such columns.
func (c *CSV) hashImages(ctx context.Context, env Env, columns []string) func(*source.Table, hash.Hash) error {
	if len(columns) == 0 {
		return nil
	}
	return func(src *source.Table, h hash.Hash) error {
		if err := os.MkdirAll(src.TempDir, 0o777); err != nil { // a large workbook needs it, and the cache may still be empty
			return err
		}
		return src.With(ctx, func(r *source.Records) error {
			return tabular.Table{Records: r}.HashImages(ctx, env.at(c.Directory), columns, h)
		})
	}
}

// tableInfo describes the samples of a table.
func tableInfo(r *tabular.Fitted) Info {
	info := Info{Name: "csv", Preprocess: &Preprocess{Table: r.Transform}}
	info.Input, info.Inputs = tableInputs(r.Transform)
	info.setLabels(r.ClassNames())
	return info
}

// NAValues lists missing-value markers in addition to the default ones.
type NAValues []NAValue

// Strings returns the markers that apply to all columns, and those that apply to each named column. In a job file, only one of the
// two can be set.
func (all NAValues) Strings() (list []string, byColumn map[string][]string) {
	for _, v := range all {
		if v.Column == "" {
			list = append(list, v.Value)
			continue
		}
		if byColumn == nil {
			byColumn = map[string][]string{}
		}
		byColumn[v.Column] = append(byColumn[v.Column], v.Value)
	}
	return list, byColumn
}

// NAValue is a missing-value marker: a Value, and the Column that it applies to, which is empty for every column.
type NAValue = tabular.NAValue
