// Package tribunal runs a driver or a model for Tribunal, which talks to it in lines of JSON.
//
// This file is the same for every system. You do not need to change it.
package tribunal

import (
	"bufio"
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"math/rand"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"runtime/debug"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
	"unsafe"
)

// Lines

var (
	output     = takeStandardOutput()
	outputLock sync.Mutex
)

// message is a reply to Tribunal.
type message map[string]any

// request has the fields of all requests from Tribunal.
type request struct {
	Type string

	Nodes   map[string]string
	Client  int64
	Address string
	ID      int64
	F       string
	Key     any
	Value   any

	State string
	Saved string
	Parts []struct{ Path, Value any }

	Visit  int64
	Seed   int64
	Name   string
	Answer any
}

// takeStandardOutput keeps standard output for the protocol. From here on, fmt.Println writes to
// standard error, and so does a logger that already holds os.Stdout.
func takeStandardOutput() *os.File {
	original := *os.Stdout
	*os.Stdout = *os.Stderr
	return &original
}

// send writes one line at once, so that goroutines do not mix their output.
func send(reply message) error {
	line, err := (&encoder{refusesBytes: true}).marshal(reply)
	if err != nil {
		return err
	}

	outputLock.Lock()
	defer outputLock.Unlock()
	if _, err := output.Write(append(line, '\n')); err != nil {
		exit("cannot write to Tribunal: %v", err)
	}
	return nil
}

// readRequests calls handle with each request until there are no more.
func readRequests(handle func(request)) {
	// A bufio.Scanner would refuse long lines.
	input := bufio.NewReader(os.Stdin)
	for {
		line, err := input.ReadBytes('\n')
		if err != nil {
			return
		}

		next, err := parseRequest(line)
		if err != nil {
			exit("cannot read a request: %v", err)
		}
		handle(next)
	}
}

// parseRequest spares each step of a search the checks of Unmarshal, which are for users' types.
func parseRequest(line []byte) (next request, err error) {
	err = decode(line, &next)

	next.Key = convertNumbers(next.Key)
	next.Value = convertNumbers(next.Value)
	next.Answer = convertNumbers(next.Answer)
	for index, part := range next.Parts {
		next.Parts[index].Path = convertNumbers(part.Path)
		next.Parts[index].Value = convertNumbers(part.Value)
	}
	return next, err
}

func exit(format string, values ...any) {
	fmt.Fprintf(os.Stderr, "\n%s\n", strings.ReplaceAll(fmt.Sprintf(format, values...), "\n", " "))
	os.Exit(1)
}

// JSON

// Unicode reserves this character for the internal use of programs.
const numberMark = "\ufdd0"

// From here on, a float64 cannot hold every whole number.
const exactFloatLimit = 1 << 53

// A value that is nested more deeply probably contains itself.
const depthMax = 1000

var (
	stringOrNonFinite = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|NaN|-?Infinity`)
	stringOrNumber    = regexp.MustCompile(stringOrNonFinite.String() + `|-?\d[\d.eE+-]*`)
	wholeNumber       = regexp.MustCompile(`^(-?\d+)(?:\.0+)?$`)
	nonFinite         = map[string]float64{
		numberMark + "NaN":       math.NaN(),
		numberMark + "Infinity":  math.Inf(1),
		numberMark + "-Infinity": math.Inf(-1),
	}
)

// standIns carry the floats that encoding/json refuses through it. They fit a float32, and are beyond
// exactFloatLimit, so Marshal accepts no float that equals one.
var standIns = map[string]string{"NaN": "1.70319e+38", "Infinity": "2.70319e+38", "-Infinity": "-3.10319e+38"}

// valueError says that a value cannot be read or written as it is.
type valueError struct{ text string }

func (e *valueError) Error() string { return e.text }

func valueErrorf(format string, values ...any) error {
	return &valueError{fmt.Sprintf(format, values...)}
}

// Unmarshal is like json.Unmarshal, but loses nothing. In an `any`, a whole number is an int64, or
// a *big.Int if it needs more bits. Other numbers are float64, with NaN and Infinity. A null fits
// only a type that can be nil.
func Unmarshal(data []byte, target any) error {
	pointer := reflect.ValueOf(target)
	if pointer.Kind() != reflect.Pointer || pointer.IsNil() {
		return valueErrorf("Unmarshal needs a pointer, not %T", target)
	}
	return unmarshal(data, pointer.Elem(), false)
}

// ParseStored parses a value that the system has stored as JSON. A damaged one becomes a text that
// no client wrote, so that the checker sees it.
func ParseStored(data []byte) any {
	value, err := parse(data)
	if err != nil {
		return strings.ToValidUTF8(string(data), "\ufffd")
	}
	return value
}

func parse(data []byte) (value any, err error) {
	err = decode(data, &value)
	return convertNumbers(value), err
}

// decode leaves the numbers in an `any` to convertNumbers.
func decode(data []byte, target any) error {
	if bytes.Contains(data, []byte("NaN")) || bytes.Contains(data, []byte("Infinity")) {
		data = stringOrNonFinite.ReplaceAllFunc(data, quoteNonFinite)
	}

	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(target); errors.Is(err, io.EOF) && !bytes.HasSuffix(data, []byte("\n")) {
		// A node that was killed sends nothing, which is no unreadable answer.
		return err
	} else if err != nil {
		return valueErrorf("%.100q is no JSON: %v", data, err)
	}
	if rest := bytes.TrimSpace(data[decoder.InputOffset():]); len(rest) > 0 {
		return valueErrorf("%.100q follows the JSON", rest)
	}
	return nil
}

func quoteNonFinite(token []byte) []byte {
	if token[0] == '"' {
		return token
	}
	return []byte(`"` + numberMark + string(token) + `"`)
}

func convertNumbers(value any) any {
	switch value := value.(type) {
	case json.Number:
		return parseNumber(string(value))
	case string:
		if number, isMarked := nonFinite[value]; isMarked {
			return number
		}
	case []any:
		for index, item := range value {
			value[index] = convertNumbers(item)
		}
	case map[string]any:
		for name, field := range value {
			value[name] = convertNumbers(field)
		}
	}
	return value
}

func parseNumber(text string) any {
	if whole, err := strconv.ParseInt(text, 10, 64); err == nil {
		return whole
	}

	if match := wholeNumber.FindStringSubmatch(text); match != nil {
		whole, _ := new(big.Int).SetString(match[1], 10)
		if whole.IsInt64() {
			return whole.Int64()
		}
		return whole
	}

	// The only possible error is an overflow, which gives an infinity.
	number, _ := strconv.ParseFloat(text, 64)
	if number == math.Trunc(number) && !math.IsInf(number, 0) {
		return parseNumber(strconv.FormatFloat(number, 'f', -1, 64))
	}
	return number
}

// unmarshal lets encoding/json fill the target, and then corrects its numbers.
func unmarshal(data []byte, target reflect.Value, refusesUnknownFields bool) error {
	value, err := parse(data)
	if err != nil {
		return err
	}
	if untyped, isUntyped := target.Addr().Interface().(*any); isUntyped {
		*untyped = value
		return nil
	}
	if err := checkFit(target.Type(), value); err != nil {
		return err
	}

	var numbers numberReader
	decoder := json.NewDecoder(bytes.NewReader(stringOrNumber.ReplaceAllFunc(data, numbers.simplify)))
	decoder.UseNumber()
	if refusesUnknownFields {
		decoder.DisallowUnknownFields()
	}
	if err := decoder.Decode(target.Addr().Interface()); err != nil {
		return fmt.Errorf("%w: %v", misfit(target.Type(), value), err)
	}
	return walk(target, numbers.restore, 0)
}

// numberReader carries the numbers of one text through encoding/json.
type numberReader struct{ hasStandIns bool }

// simplify writes 3.0 as 3, so that it fits an int, and replaces NaN and Infinity by their stand-ins.
func (r *numberReader) simplify(token []byte) []byte {
	if token[0] == '"' {
		return token
	}

	number := parseNumber(string(token))
	float, isFloat := number.(float64)
	if !isFloat {
		return []byte(fmt.Sprint(number))
	}
	if standIn, isNeeded := standIns[nonFiniteName(float)]; isNeeded {
		r.hasStandIns = true
		return []byte(standIn)
	}
	return token
}

// restore is a visitor that converts the numbers in an `any`, and takes back the stand-ins.
func (r *numberReader) restore(value reflect.Value) (visitsParts bool, err error) {
	if value.Kind() == reflect.Interface {
		if number, isNumber := value.Interface().(json.Number); isNumber {
			value.Set(reflect.ValueOf(parseNumber(withoutStandIn(string(number)))))
			return false, nil
		}
	}
	if value.CanFloat() && r.hasStandIns {
		text, _ := scalarText(value)
		setScalar(value, withoutStandIn(text))
	}
	return !readsItself(value.Type()), nil
}

func withoutStandIn(number string) string {
	for name, standIn := range standIns {
		if number == standIn {
			return name
		}
	}
	return number
}

// nonFiniteName returns "" for a finite number.
func nonFiniteName(number float64) string {
	switch {
	case math.IsNaN(number):
		return "NaN"
	case math.IsInf(number, 1):
		return "Infinity"
	case math.IsInf(number, -1):
		return "-Infinity"
	}
	return ""
}

// checkFit refuses what encoding/json would change silently, such as a null for an int, or three items
// for an array of two.
func checkFit(target reflect.Type, value any) error {
	kind := target.Kind()
	canBeNil := kind == reflect.Interface || kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map
	items, isList := value.([]any)
	members, isObject := value.(map[string]any)

	switch {
	case value == nil && canBeNil:
	case value == nil:
		return misfit(target, value)
	case readsItself(target):
		// It would take the stand-in of a NaN for a number.
		if _, err := json.Marshal(value); err != nil {
			return misfit(target, value)
		}
	case kind == reflect.Pointer:
		return checkFit(target.Elem(), value)
	case isList && (kind == reflect.Slice || kind == reflect.Array):
		return checkItems(target, items)
	case isObject && kind == reflect.Map:
		return checkEntries(target, members)
	case isObject && kind == reflect.Struct:
		return checkFields(target, members)
	}
	return nil
}

func checkItems(target reflect.Type, items []any) error {
	if target.Kind() == reflect.Array && target.Len() != len(items) {
		return misfit(target, items)
	}
	for _, item := range items {
		if err := checkFit(target.Elem(), item); err != nil {
			return err
		}
	}
	return nil
}

func checkEntries(target reflect.Type, members map[string]any) error {
	for _, member := range members {
		if err := checkFit(target.Elem(), member); err != nil {
			return err
		}
	}
	return nil
}

func checkFields(target reflect.Type, members map[string]any) error {
	fields, err := jsonFields(target)
	if err != nil {
		return err
	}

	for name, member := range members {
		if field := findField(fields, name); field != nil {
			if err := checkFit(field.of, member); err != nil {
				return err
			}
		}
	}
	return nil
}

func misfit(target reflect.Type, value any) error {
	text, _ := Marshal(value)
	return valueErrorf("%.100s does not fit the type %s", text, target)
}

func readsItself(of reflect.Type) bool {
	switch reflect.Zero(reflect.PointerTo(of)).Interface().(type) {
	case json.Unmarshaler, encoding.TextUnmarshaler, *json.Number:
		return true
	}
	return false
}

// newValue returns a zero value that can be set.
func newValue(of reflect.Type) reflect.Value {
	return reflect.New(of).Elem()
}

// setScalar parses a boolean, a number or a string. This file has written the text, so it fits.
func setScalar(target reflect.Value, text string) {
	switch {
	case target.Kind() == reflect.String:
		target.SetString(text)
	case target.Kind() == reflect.Bool:
		target.SetBool(text == "true")
	case target.CanInt():
		number, _ := strconv.ParseInt(text, 10, 64)
		target.SetInt(number)
	case target.CanUint():
		number, _ := strconv.ParseUint(text, 10, 64)
		target.SetUint(number)
	case target.CanFloat():
		number, _ := strconv.ParseFloat(text, target.Type().Bits())
		target.SetFloat(number)
	}
}

// scalarText is the opposite of setScalar. It calls no method of the value, such as String.
func scalarText(value reflect.Value) (text string, isScalar bool) {
	switch {
	case value.Kind() == reflect.String:
		return value.String(), true
	case value.Kind() == reflect.Bool:
		return strconv.FormatBool(value.Bool()), true
	case value.CanInt():
		return strconv.FormatInt(value.Int(), 10), true
	case value.CanUint():
		return strconv.FormatUint(value.Uint(), 10), true
	case value.CanFloat():
		return strconv.FormatFloat(value.Float(), 'g', -1, value.Type().Bits()), true
	}
	return "", false
}

// jsonField is a field of a struct, with its name in JSON.
type jsonField struct {
	name string
	of   reflect.Type
	// depth counts the structs around it. An outer field hides an embedded one.
	depth int
}

// jsonFields lists the fields of a struct, for checks and for the names of parameters. It refuses
// those that encoding/json would leave out silently.
func jsonFields(of reflect.Type) ([]jsonField, error) {
	declared, err := declaredFields(of, map[reflect.Type]bool{})
	if err != nil {
		return nil, err
	}

	var visible []jsonField
	for position, field := range declared {
		isHidden, hasTwin := false, false
		for otherPosition, other := range declared {
			if other.name == field.name && otherPosition != position {
				isHidden = isHidden || other.depth < field.depth
				hasTwin = hasTwin || other.depth == field.depth
			}
		}
		if isHidden {
			continue
		}
		if hasTwin {
			return nil, valueErrorf("%s has the field %s twice, so JSON would lose it", of, field.name)
		}
		visible = append(visible, field)
	}
	return visible, nil
}

// declaredFields includes the fields of embedded structs. A struct may embed a pointer to an outer one.
func declaredFields(of reflect.Type, outer map[reflect.Type]bool) (fields []jsonField, err error) {
	if outer[of] {
		return nil, nil
	}
	outer[of] = true
	defer delete(outer, of)

	for position := 0; position < of.NumField(); position++ {
		field := of.Field(position)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		inner := field.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		isEmbedded := field.Anonymous && inner.Kind() == reflect.Struct

		switch {
		case field.Tag.Get("json") == "-":
		case !field.IsExported() && !isEmbedded:
			return nil, valueErrorf("the field %s of %s is not exported, so JSON would lose it", field.Name, of)
		case name != "":
			fields = append(fields, jsonField{name, field.Type, len(outer)})
		case !isEmbedded:
			fields = append(fields, jsonField{field.Name, field.Type, len(outer)})
		default:
			embedded, err := declaredFields(inner, outer)
			if err != nil {
				return nil, err
			}
			fields = append(fields, embedded...)
		}
	}
	return fields, nil
}

// findField prefers the exact name, as encoding/json does.
func findField(fields []jsonField, name string) (found *jsonField) {
	for position, field := range fields {
		if field.name == name || found == nil && strings.EqualFold(field.name, name) {
			found = &fields[position]
		}
	}
	return found
}

// Marshal is like json.Marshal, but it also writes NaN and Infinity, and fails rather than lose
// something. A nil slice is [], and a nil map is {}.
func Marshal(value any) ([]byte, error) {
	return new(encoder).marshal(value)
}

// encoder prepares a copy of one value for encoding/json.
type encoder struct {
	// In a history, Base64 would look like a value that nobody wrote.
	refusesBytes bool
	standInCount int
}

func (e *encoder) marshal(value any) ([]byte, error) {
	if err := walk(reflect.ValueOf(&value).Elem(), e.prepare, 0); err != nil {
		return nil, err
	}
	text, err := json.Marshal(value)
	if err != nil {
		return nil, valueErrorf("%v", err)
	}
	if e.standInCount == 0 {
		return text, nil
	}

	replacedCount := 0
	for name, standIn := range standIns {
		replacedCount += bytes.Count(text, []byte(standIn))
		text = bytes.ReplaceAll(text, []byte(standIn), []byte(name))
	}
	if replacedCount > e.standInCount {
		return nil, valueErrorf("it has a text that is reserved for NaN or Infinity: %v", standIns)
	}
	return text, nil
}

// prepare is a visitor. It copies pointers, slices and maps, so the caller's value stays as it is.
func (e *encoder) prepare(value reflect.Value) (visitsParts bool, err error) {
	if writesItself(value.Addr().Type()) {
		return false, nil
	}

	switch value.Kind() {
	case reflect.String:
		err = checkUTF8(value)
	case reflect.Float32, reflect.Float64:
		err = e.prepareFloat(value)
	case reflect.Struct:
		_, err = jsonFields(value.Type())
	case reflect.Slice, reflect.Array:
		err = e.prepareItems(value)
	case reflect.Map:
		err = prepareEntries(value)
	case reflect.Pointer, reflect.Interface:
		if !value.IsNil() && (value.Kind() == reflect.Pointer || needsPointer(value.Elem().Type())) {
			value.Set(addressableCopy(value.Elem()).Addr())
		}
	}
	return true, err
}

func (e *encoder) prepareFloat(value reflect.Value) error {
	number := value.Float()
	if standIn, isNeeded := standIns[nonFiniteName(number)]; isNeeded {
		setScalar(value, standIn)
		e.standInCount++
	} else if math.Abs(number) >= exactFloatLimit {
		return valueErrorf("the float %g is beyond 2^53, so it may be rounded; use an integer, as tribunal.Unmarshal does", number)
	}
	return nil
}

func (e *encoder) prepareItems(value reflect.Value) error {
	if e.refusesBytes && value.Type().Elem().Kind() == reflect.Uint8 {
		return valueErrorf("a history cannot hold bytes; make them a string, or use tribunal.ParseStored")
	}
	if value.Kind() == reflect.Slice {
		value.Set(reflect.AppendSlice(reflect.MakeSlice(value.Type(), 0, value.Len()), value))
	}
	return nil
}

func prepareEntries(value reflect.Value) error {
	if needsPointer(value.Type().Elem()) {
		return valueErrorf("JSON would lose the values of a %s; make them pointers", value.Type())
	}

	copied := reflect.MakeMapWithSize(value.Type(), value.Len())
	for entries := value.MapRange(); entries.Next(); {
		if err := checkUTF8(entries.Key()); err != nil {
			return err
		}
		copied.SetMapIndex(entries.Key(), entries.Value())
	}
	value.Set(copied)
	return nil
}

func checkUTF8(value reflect.Value) error {
	if value.Kind() == reflect.String && !utf8.ValidString(value.String()) {
		return valueErrorf("%.100q is no UTF-8", value.String())
	}
	return nil
}

func writesItself(of reflect.Type) bool {
	switch reflect.Zero(of).Interface().(type) {
	case json.Marshaler, encoding.TextMarshaler:
		return true
	}
	return false
}

// needsPointer tells whether a type has a part such as a big.Int, whose method belongs to its pointer.
// Directly in a map or an interface, encoding/json would write {} for that part.
func needsPointer(of reflect.Type) bool {
	switch {
	case writesItself(reflect.PointerTo(of)):
		return !writesItself(of)
	case of.Kind() == reflect.Array:
		return needsPointer(of.Elem())
	case of.Kind() == reflect.Struct:
		for position := 0; position < of.NumField(); position++ {
			if needsPointer(of.Field(position).Type) {
				return true
			}
		}
	}
	return false
}

// visitor may replace a value before walk goes on to its parts.
type visitor func(value reflect.Value) (visitsParts bool, err error)

// walk visits a value, and those of its parts that encoding/json sees.
func walk(value reflect.Value, visit visitor, depth int) error {
	if depth > depthMax {
		return valueErrorf("it is nested too deeply")
	}
	visitsParts, err := visit(value)
	if err != nil || !visitsParts {
		return err
	}

	switch kind := value.Kind(); {
	case kind == reflect.Pointer && !value.IsNil():
		err = walk(value.Elem(), visit, depth+1)
	case kind == reflect.Interface && !value.IsNil():
		inner := addressableCopy(value.Elem())
		err = walk(inner, visit, depth+1)
		value.Set(inner)
	case kind == reflect.Slice || kind == reflect.Array:
		for index := 0; index < value.Len() && err == nil; index++ {
			err = walk(value.Index(index), visit, depth+1)
		}
	case kind == reflect.Map:
		for entries := value.MapRange(); entries.Next() && err == nil; {
			item := addressableCopy(entries.Value())
			err = walk(item, visit, depth+1)
			value.SetMapIndex(entries.Key(), item)
		}
	case kind == reflect.Struct:
		for position := 0; position < value.NumField() && err == nil; position++ {
			if !isOmitted(value.Type().Field(position), value.Field(position)) {
				err = walk(fieldOf(value, position), visit, depth+1)
			}
		}
	}
	return err
}

func isOmitted(field reflect.StructField, value reflect.Value) bool {
	tag := field.Tag.Get("json")
	if tag == "-" || !field.IsExported() && !field.Anonymous {
		return true
	}
	omitsNil := strings.Contains(tag, ",omitempty") && value.Kind() == reflect.Slice
	return (omitsNil || strings.Contains(tag, ",omitzero")) && value.IsZero()
}

// Drivers

// Nodes has the addresses of all nodes by their names, from the first connection on.
var Nodes map[string]string

// Connection is the connection of one client to a node. Each client has its own goroutine, so a
// slow request does not delay other clients.
type Connection interface {
	// Perform sends one operation, once. An error or a panic counts as Info. If it comes from parsing
	// an answer, the run is unknown.
	Perform(f string, key, value any) (Outcome, error)
	// Close is also called after every Info and Failed.
	Close() error
}

// Outcome says how an operation ended. OK, Fail, Failed and Info create one.
type Outcome = *outcome

type outcome struct {
	kind           string
	value          any
	why            string
	mustDisconnect bool
}

// OK says that the operation took effect. The value is what a read returned.
func OK(value any) Outcome {
	return &outcome{kind: "ok", value: value}
}

// Fail says that the operation did not take effect, and never will. The reason is "" for a normal
// answer, such as a cas that found a different value.
func Fail(why string) Outcome {
	return &outcome{kind: "fail", why: why}
}

// Failed is like Fail, and the connection is useless now: the next operation opens a new one.
func Failed(why string) Outcome {
	return &outcome{kind: "fail", why: why, mustDisconnect: true}
}

// Info says that the operation may have taken effect, or may do so later.
func Info(why string) Outcome {
	// On the same connection, a late answer could be mistaken for the next one.
	return &outcome{kind: "info", why: why, mustDisconnect: true}
}

// Unreadable returns the error for a whole answer of the wrong shape. The run is then unknown.
func Unreadable(answer []byte) error {
	return valueErrorf("the answer %#.100q has the wrong shape", bytes.TrimSpace(answer))
}

// ServeDriver answers Tribunal's requests until there are no more. An error of connect counts as
// Fail, since nothing was sent.
func ServeDriver(connect func(address string) (Connection, error)) {
	clients := map[int64]*driverClient{}

	readRequests(func(next request) {
		switch next.Type {
		case "hello":
			Nodes = next.Nodes
			_ = send(message{"type": "hello_ok", "version": 1})
		case "open":
			clients[next.Client] = &driverClient{address: next.Address, connect: connect}
			_ = send(message{"type": "open_ok", "client": next.Client})
		case "invoke":
			client := clients[next.Client]
			client.enqueue(func() { client.answer(next) })
		case "close":
			client := clients[next.Client]
			client.enqueue(client.disconnect)
			delete(clients, next.Client)
		}
	})
}

// driverClient is one client, which keeps its connection between operations.
type driverClient struct {
	address    string
	connect    func(address string) (Connection, error)
	connection Connection
	// lastTask is closed when the last task has ended.
	lastTask chan struct{}
}

// enqueue runs a task after the earlier ones of this client. It never waits, as a full channel would.
func (c *driverClient) enqueue(task func()) {
	earlier, done := c.lastTask, make(chan struct{})
	c.lastTask = done

	go func() {
		defer close(done)
		if earlier != nil {
			<-earlier
		}
		task()
	}()
}

func (c *driverClient) answer(invocation request) {
	result := c.perform(invocation)

	reply := message{"type": result.kind, "id": invocation.ID}
	if result.kind == "ok" {
		reply["value"] = result.value
	} else if result.why != "" {
		reply["error"] = strings.ToValidUTF8(result.why, "\ufffd")
	}
	if err := send(reply); err != nil {
		exitOverAnswer("a %T for %s: %v", result.value, invocation.F, err)
	}

	if result.mustDisconnect {
		c.disconnect()
	}
}

func (c *driverClient) perform(invocation request) (result Outcome) {
	if err := catchPanic(c.ensureConnection); err != nil {
		return Fail("no connection: " + explain(err))
	}

	err := catchPanic(func() (err error) {
		result, err = c.connection.Perform(invocation.F, invocation.Key, invocation.Value)
		return err
	})
	switch {
	case isUnreadable(err):
		exitOverAnswer("an error for %s: %v; if that was no answer, return tribunal.Info", invocation.F, err)
	case err != nil:
		return Info("no answer: " + explain(err))
	case result == nil:
		exitOverAnswer("nil for %s; return tribunal.OK, Fail or Info, or an error", invocation.F)
	}
	return result
}

func (c *driverClient) ensureConnection() error {
	if c.connection != nil {
		return nil
	}

	connection, err := c.connect(c.address)
	if err == nil {
		c.connection = connection
	}
	return err
}

func (c *driverClient) disconnect() {
	if c.connection != nil {
		// A connection that a fault has broken often cannot be closed properly.
		_ = catchPanic(c.connection.Close)
		c.connection = nil
	}
}

// catchPanic turns a panic into an error. driver.log gets the stack trace.
func catchPanic(call func() error) (err error) {
	defer func() {
		cause := recover()
		if cause == nil {
			return
		}

		fmt.Fprintf(os.Stderr, "recovered from a panic: %v\n%s", cause, debug.Stack())
		if inner, isError := cause.(error); isError {
			err = fmt.Errorf("panic: %w", inner)
		} else {
			err = fmt.Errorf("panic: %v", cause)
		}
	}()
	return call()
}

// explain describes an error. Tribunal knows a timeout by the words "timed out".
func explain(err error) string {
	var network interface{ Timeout() bool }
	if errors.As(err, &network) && network.Timeout() {
		return fmt.Sprintf("timed out: %v", err)
	}
	if errors.Is(err, io.EOF) {
		return fmt.Sprintf("the node closed the connection: %v", err)
	}
	return err.Error()
}

// isUnreadable tells whether an answer arrived and does not fit the driver's types, such as -1 for a
// uint. As Info, it would hide the server's mistake.
func isUnreadable(err error) bool {
	var syntax *json.SyntaxError
	if errors.As(err, &syntax) {
		// A kill can cut an answer short.
		return !strings.Contains(syntax.Error(), "unexpected end")
	}

	return errors.As(err, new(*valueError)) ||
		errors.As(err, new(*json.UnmarshalTypeError)) ||
		errors.As(err, new(*strconv.NumError)) ||
		errors.As(err, new(*runtime.TypeAssertionError))
}

// exitOverAnswer ends the driver. The first words tell Tribunal that an answer is lost, so the run
// is not valid.
func exitOverAnswer(format string, values ...any) {
	exit("perform returned "+format, values...)
}

// Models

// Tribunal follows at most 2,000 states, and refused choices lead to none.
const choicesMax = 20_000

// Operation is an operation of a model. Its method, such as (*day).book, has at most one argument
// and at most one result, which is the right answer.
type Operation struct {
	name   string
	access string
	method reflect.Value
}

// Change is an operation that may change the state.
func Change(name string, method any) Operation {
	return Operation{name, "change", reflect.ValueOf(method)}
}

// Read is an operation that changes nothing. Without an argument, it is also a final read.
func Read(name string, method any) Operation {
	return Operation{name, "read", reflect.ValueOf(method)}
}

// StaleRead is a read that an earlier state may answer.
func StaleRead(name string, method any) Operation {
	return Operation{name, "stale-read", reflect.ValueOf(method)}
}

// Eventually is a read that is sent only after the heal, and repeated until it is right or
// `limits.settle` has passed.
func Eventually(name string, method any) Operation {
	return Operation{name, "eventually", reflect.ValueOf(method)}
}

// Unordered is an answer that matches a list with the same items in any order.
type Unordered[T any] []T

func (Unordered[T]) isUnordered() {}

// ServeModel answers Tribunal's requests until there are no more. initial returns one key in its
// first state. client may be nil for a model that only judges histories.
func ServeModel[State any](initial func() *State, client func(*Visit), operations ...Operation) {
	server := modelServer{client: client, operations: operations}
	server.initial = func() reflect.Value { return reflect.ValueOf(initial()) }
	server.stateType = reflect.TypeOf(initial).Out(0)
	server.serve()
}

// ServeClient is like ServeModel, for operations that only a checker judges.
func ServeClient(client func(*Visit), finalReads ...string) {
	server := modelServer{client: client, finalReads: finalReads}
	server.serve()
}

type modelServer struct {
	initial    func() reflect.Value
	stateType  reflect.Type
	operations []Operation
	finalReads []string
	client     func(*Visit)

	visits map[int64]*Visit
	// lastCaptures has the last state after each operation, to find memory that states share.
	lastCaptures map[string]*stateCapture
}

// mistake is the cause of a panic for a mistake in a model that this file has found.
type mistake string

func mistakef(format string, values ...any) mistake {
	return mistake(fmt.Sprintf(format, values...))
}

func (s *modelServer) serve() {
	s.visits = map[int64]*Visit{}
	s.lastCaptures = map[string]*stateCapture{}

	readRequests(func(next request) {
		if err := send(s.handle(next)); err != nil {
			_ = send(message{"type": "error", "error": err.Error()})
		}
	})
}

func (s *modelServer) handle(next request) (reply message) {
	defer func() {
		if cause := recover(); cause != nil {
			reply = errorReply(cause)
		}
	}()

	switch next.Type {
	case "hello":
		return s.hello()
	case "step":
		return s.step(next)
	case "visit":
		s.visits[next.Visit] = startVisit(s.client, next)
	case "resume":
		s.visits[next.Visit].answers <- next.Answer
	default:
		close(s.visits[next.Visit].answers)
	}

	reply = <-s.visits[next.Visit].replies
	if reply["type"] != "invoke" {
		delete(s.visits, next.Visit)
	}
	return reply
}

// errorReply describes a panic. It must be called while the stack still has the place.
func errorReply(cause any) message {
	if text, isMistake := cause.(mistake); isMistake {
		return message{"type": "error", "error": string(text)}
	}
	reply := message{"type": "error", "error": fmt.Sprintf("panic: %v", cause)}

	// The runtime and this file have only a few frames above the model's.
	callers := make([]uintptr, 32)
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers)])
	own, hasMore := frames.Next()
	for hasMore {
		var frame runtime.Frame
		frame, hasMore = frames.Next()
		isRuntime := strings.HasPrefix(frame.Function, "runtime.") || strings.HasPrefix(frame.Function, "internal/")
		if frame.File != own.File && !isRuntime {
			reply["place"] = fmt.Sprintf("%s:%d", frame.File, frame.Line)
			break
		}
	}
	return reply
}

func (s *modelServer) hello() message {
	var operations []message
	for _, name := range s.finalReads {
		operations = append(operations, message{"name": name, "access": "read"})
	}
	for _, operation := range s.operations {
		operations = append(operations, operation.describe(s.stateType))
	}

	reply := message{"type": "hello_ok", "version": 1, "client": s.client != nil, "operations": operations}
	if s.initial != nil {
		registerType(s.stateType)
		first, second := captureState(s.initial()), captureState(s.initial())
		second.refuseMemoryOf(first)
		reply["state"], reply["saved"] = first.text(), first.saved()
	}
	return reply
}

func (s *modelServer) step(next request) message {
	operation := s.findOperation(next.F)
	outcomes := []message{}
	currentRun = &run{request: next}
	defer func() { currentRun = nil }()

	for count := 0; count < choicesMax; count++ {
		state := restoreState(s.stateType, next.Saved)
		answer := currentRun.perform(operation, state)
		if currentRun.needsPart {
			return message{"type": "ask", "path": currentRun.neededPath}
		}
		if !currentRun.isRefused {
			outcomes = append(outcomes, s.outcome(answer, state, next))
		}
		if !currentRun.advance() {
			return message{"type": "step_ok", "outcomes": outcomes}
		}
	}
	panic(mistakef("it makes more than %d different choices", choicesMax))
}

func (s *modelServer) findOperation(name string) Operation {
	for _, operation := range s.operations {
		if operation.name == name {
			return operation
		}
	}
	panic(mistakef("the model has no operation %q", name))
}

func (s *modelServer) outcome(answer any, state reflect.Value, next request) message {
	_, isUnordered := answer.(interface{ isUnordered() })
	result := message{"answer": answer, "unordered": isUnordered}

	capture := captureState(state)
	if earlier := s.lastCaptures[next.F]; earlier != nil {
		capture.refuseMemoryOf(earlier)
	}
	s.lastCaptures[next.F] = capture

	if capture.text() != next.State {
		result["state"], result["saved"] = capture.text(), capture.saved()
	}
	return result
}

// Operations

func (o Operation) describe(stateType reflect.Type) message {
	if o.method.Kind() != reflect.Func || !isOperation(o.method.Type(), stateType) {
		panic(mistakef("%s must be a method of %s with at most one argument and one result", o.name, stateType))
	}

	code := runtime.FuncForPC(o.method.Pointer())
	file, line := code.FileLine(code.Entry())
	position := fmt.Sprintf("%s:%d", file, line)
	return message{"name": o.name, "access": o.access, "parameters": o.parameters(), "place": position}
}

func isOperation(method, stateType reflect.Type) bool {
	hasReceiver := method.NumIn() > 0 && method.In(0) == stateType
	return hasReceiver && method.NumIn() <= 2 && method.NumOut() <= 1 && !method.IsVariadic()
}

// parameters returns the fields of a struct, or one name for any other argument.
func (o Operation) parameters() []string {
	if o.method.Type().NumIn() == 1 {
		return nil
	}

	argument := o.method.Type().In(1)
	registerType(argument)
	if argument.Kind() != reflect.Struct || textTypes[argument] {
		return []string{"value"}
	}

	fields, err := jsonFields(argument)
	if err != nil {
		panic(mistakef("the argument of %s: %v", o.name, err))
	}
	var names []string
	for _, field := range fields {
		names = append(names, field.name)
	}
	return names
}

func (o Operation) arguments(state reflect.Value, value any) []reflect.Value {
	if o.method.Type().NumIn() == 1 {
		if value != nil {
			panic(mistake("it takes no argument"))
		}
		return []reflect.Value{state}
	}

	argument := newValue(o.method.Type().In(1))
	if err := copyJSON(value, argument, true); err != nil {
		panic(mistakef("its argument: %v", err))
	}
	return []reflect.Value{state, argument}
}

// copyJSON copies a part of a request. A method may change it, and runs more than once.
func copyJSON(value any, target reflect.Value, refusesUnknownFields bool) error {
	text, err := Marshal(value)
	if err != nil {
		return err
	}
	return unmarshal(text, target, refusesUnknownFields)
}

// Choose returns any one of the options. The operation runs once for each of them.
func Choose[T any](options ...T) T {
	Require(len(options) > 0)

	// The keys of a map come in another order in each run of the method.
	sorted := append([]T(nil), options...)
	sortByText(sorted, func(option T) string { return captureText(reflect.ValueOf(&option)) })
	return sorted[activeRun().choose(len(sorted))]
}

// Answered returns the server's answer, or its part with this path: Answered[int]("jobs", 0). It
// refuses a part that does not fit T; a missing one is nil. If the outcome is unknown, Tribunal tries
// possible values.
func Answered[T any](path ...any) T {
	var part T
	err := copyJSON(activeRun().answered(path), reflect.ValueOf(&part).Elem(), false)
	Require(err == nil)
	return part
}

// Require refuses the answer, or the choice, unless the condition holds.
func Require(condition bool) {
	if !condition {
		activeRun().isRefused = true
		panic(stop{})
	}
}

// stop ends a method early. The run remembers why, in case the model recovers from this.
type stop struct{}

// run has the runs of a method in one step. Each repeats the choices of the one before, except the last.
type run struct {
	request     request
	choices     []choice
	chosenCount int

	isRefused  bool
	needsPart  bool
	neededPath []any
}

type choice struct{ position, count int }

var currentRun *run

func activeRun() *run {
	if currentRun == nil {
		panic("Choose, Answered and Require work only in the operations of a model")
	}
	return currentRun
}

func (r *run) perform(operation Operation, state reflect.Value) any {
	// Any other panic goes on with its stack, which has the place.
	defer func() {
		if r.isRefused || r.needsPart {
			_ = recover()
		}
	}()

	results := operation.method.Call(operation.arguments(state, r.request.Value))
	if len(results) == 0 {
		return nil
	}
	return results[0].Interface()
}

func (r *run) choose(count int) int {
	if r.chosenCount == len(r.choices) {
		r.choices = append(r.choices, choice{0, count})
	}
	r.chosenCount++
	return r.choices[r.chosenCount-1].position
}

func (r *run) answered(path []any) any {
	text, _ := Marshal(path)
	wanted, _ := parse(text)
	for _, part := range r.request.Parts {
		if reflect.DeepEqual(part.Path, wanted) {
			return part.Value
		}
	}

	r.needsPart, r.neededPath = true, path
	panic(stop{})
}

// advance moves the last choice that has options left to its next one. It returns false if there is none.
func (r *run) advance() bool {
	r.isRefused, r.chosenCount = false, 0
	for last := len(r.choices) - 1; last >= 0; last-- {
		if r.choices[last].position+1 < r.choices[last].count {
			r.choices[last].position++
			r.choices = r.choices[:last+1]
			return true
		}
	}
	return false
}

// Visits

// Visit is one visit of a client to one key.
type Visit struct {
	// Name differs for every visit, so it also serves as a unique value.
	Name string
	// Rand depends only on the seed of the visit. Take all random choices from it.
	Rand *rand.Rand

	replies chan message
	answers chan any
}

// Ask performs an operation, and returns its answer as Unmarshal puts it into an `any`; nil if there
// was none.
func (v *Visit) Ask(f string, value any) any {
	v.replies <- message{"type": "invoke", "f": f, "value": value}
	answer, isOpen := <-v.answers
	if !isOpen {
		// Tribunal has left the visit.
		runtime.Goexit()
	}
	return answer
}

// startVisit runs the client in a goroutine, which takes turns with the one that reads requests.
func startVisit(client func(*Visit), first request) *Visit {
	visit := &Visit{first.Name, rand.New(rand.NewSource(first.Seed)), make(chan message), make(chan any)}

	go func() {
		defer func() {
			if cause := recover(); cause != nil {
				visit.replies <- errorReply(cause)
			} else {
				visit.replies <- message{"type": "end"}
			}
		}()
		client(visit)
	}()
	return visit
}

// States

// savedValue is a value in a saved state. The type of the state says how to read it.
type savedValue struct {
	IsNil bool `json:"n,omitempty"`
	// ID numbers something that a later pointer, map or slice may refer to, with Same.
	ID   int `json:"i,omitempty"`
	Same int `json:"s,omitempty"`
	// Text is a scalar, or the type of the value in an interface. As bytes, it need not be UTF-8.
	Text  []byte       `json:"t,omitempty"`
	Parts []savedValue `json:"p,omitempty"`
}

// textTypes are saved as texts, because their fields mean nothing to a reader.
var textTypes = map[reflect.Type]bool{reflect.TypeOf(time.Time{}): true, reflect.TypeOf(big.Int{}): true}

// knownTypes lets any process of the model find the type of a value in an interface.
var knownTypes = map[string]reflect.Type{}

func init() {
	Register(false, "", 0, int64(0), uint64(0), 0.0, new(big.Int), []any{}, map[string]any{})
}

// Register names types that a state holds only in an interface, by one value of each. Call it before
// ServeModel.
func Register(examples ...any) {
	for _, example := range examples {
		registerType(reflect.TypeOf(example))
	}
}

func registerType(added reflect.Type) {
	if _, isKnown := knownTypes[added.String()]; isKnown {
		return
	}
	knownTypes[added.String()] = added

	switch added.Kind() {
	case reflect.Map:
		registerType(added.Key())
		registerType(added.Elem())
	case reflect.Pointer, reflect.Slice, reflect.Array:
		registerType(added.Elem())
	case reflect.Struct:
		for position := 0; position < added.NumField(); position++ {
			registerType(added.Field(position).Type)
		}
	}
}

// place is the way to a value in a state. The state itself has nil.
type place struct {
	outer *place
	label string
}

func (p *place) String() string {
	text := ""
	for ; p != nil; p = p.outer {
		text = p.label + text
	}
	if text == "" {
		return "the state"
	}
	return strings.TrimPrefix(text, ".")
}

func uncapturable(at *place, why string) mistake {
	return mistakef("the state in `%s` cannot be captured: %s", at, why)
}

// identity tells whether two pointers, maps or slices are the same.
type identity struct {
	address uintptr
	length  int
	of      reflect.Type
}

type sighting struct {
	id int
	at *place
}

// region is the memory behind a pointer, a map or a slice.
type region struct {
	start, end uintptr
	at         *place
	// owner keeps the memory alive, so that nothing else gets its address.
	owner reflect.Value
}

// stateCapture has the text of one state, which is the same for equal states, and its saved form.
type stateCapture struct {
	description bytes.Buffer
	root        savedValue
	seen        map[identity]sighting
	regions     []region
	// isForSorting leaves out what would take exponential time in a graph.
	isForSorting bool
}

func captureState(state reflect.Value) *stateCapture {
	c := &stateCapture{seen: map[identity]sighting{}}
	c.root = c.visit(state, nil)

	// A copy would separate what shares only a part of its memory.
	if one, other := findOverlap(c.regions); one != nil {
		why := fmt.Sprintf("it shares a part of its memory with `%s`; store a copy or an index", one.at)
		panic(uncapturable(other.at, why))
	}
	return c
}

// captureText describes a value, to sort it.
func captureText(value reflect.Value) string {
	c := &stateCapture{seen: map[identity]sighting{}, isForSorting: true}
	c.visit(value, nil)
	return c.description.String()
}

func (c *stateCapture) text() string {
	text := c.description.String()
	if strings.HasPrefix(text, "{") && len(text) > 2 {
		return text[1 : len(text)-1]
	}
	return text
}

func (c *stateCapture) saved() string {
	text, _ := json.Marshal(c.root)
	return string(text)
}

// refuseMemoryOf finds a global variable in the state. Each step begins with a new copy, so two
// states share nothing else.
func (c *stateCapture) refuseMemoryOf(earlier *stateCapture) {
	if shared, _ := findOverlap(append(append([]region(nil), c.regions...), earlier.regions...)); shared != nil {
		panic(uncapturable(shared.at, "it is a global value, which all keys share; store a copy"))
	}
}

func findOverlap(regions []region) (one, other *region) {
	sort.SliceStable(regions, func(i, j int) bool { return regions[i].start < regions[j].start })
	for index := 1; index < len(regions); index++ {
		if regions[index].start < regions[index-1].end {
			return &regions[index-1], &regions[index]
		}
	}
	return nil, nil
}

func (c *stateCapture) visit(value reflect.Value, at *place) savedValue {
	if text, isScalar := scalarText(value); isScalar {
		if value.Kind() == reflect.String {
			c.description.WriteString(strconv.Quote(text))
		} else {
			c.description.WriteString(text)
		}
		return savedValue{Text: []byte(text)}
	}

	switch value.Kind() {
	case reflect.Struct:
		return c.visitStruct(value, at)
	case reflect.Array:
		return savedValue{Parts: c.visitItems(value, at)}
	case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Interface, reflect.Func, reflect.Chan:
		if value.IsNil() {
			c.description.WriteString("nil")
			return savedValue{IsNil: true}
		}
	}

	switch value.Kind() {
	case reflect.Interface:
		return c.visitInterface(value.Elem(), at)
	case reflect.Pointer, reflect.Map, reflect.Slice:
		return c.visitReference(value, at)
	}
	if c.isForSorting {
		return savedValue{}
	}
	panic(uncapturable(at, fmt.Sprintf("it is a %s; keep only data in a model", value.Type())))
}

func (c *stateCapture) visitInterface(inner reflect.Value, at *place) savedValue {
	name := inner.Type().String()
	if knownTypes[name] != inner.Type() && !c.isForSorting {
		panic(uncapturable(at, fmt.Sprintf("its type %s is new; pass a value of it to tribunal.Register", name)))
	}

	if name == "string" || name == "bool" || name == "int64" {
		return savedValue{Text: []byte(name), Parts: []savedValue{c.visit(inner, at)}}
	}
	c.description.WriteString(name + "(")
	defer c.description.WriteString(")")
	return savedValue{Text: []byte(name), Parts: []savedValue{c.visit(inner, at)}}
}

func (c *stateCapture) visitReference(value reflect.Value, at *place) savedValue {
	key, size := identity{address: value.Pointer(), of: value.Type()}, uintptr(1)
	if value.Kind() == reflect.Pointer {
		size = value.Type().Elem().Size()
	} else if value.Kind() == reflect.Slice {
		key.length = value.Len()
		size = value.Type().Elem().Size() * uintptr(value.Len())
	}

	// Everything without a size may have the same address.
	var saved savedValue
	if size > 0 {
		if earlier, isSeen := c.seen[key]; isSeen {
			fmt.Fprintf(&c.description, "<same as %s>", earlier.at)
			return savedValue{Same: earlier.id}
		}
		saved.ID = c.remember(key, at)
		c.regions = append(c.regions, region{key.address, key.address + size, at, reflect.ValueOf(value.Interface())})
	}

	switch value.Kind() {
	case reflect.Pointer:
		// A pointer to nil differs from a nil pointer.
		if value.Elem().Kind() != reflect.Struct {
			c.description.WriteString("&")
		}
		saved.Parts = []savedValue{c.visit(value.Elem(), at)}
	case reflect.Slice:
		saved.Parts = c.visitItems(value, at)
	default:
		saved.Parts = c.visitEntries(value, at)
	}
	return saved
}

func (c *stateCapture) remember(key identity, at *place) int {
	id := len(c.seen) + 1
	c.seen[key] = sighting{id, at}
	return id
}

func (c *stateCapture) visitStruct(value reflect.Value, at *place) savedValue {
	var saved savedValue
	if !value.CanAddr() {
		value = addressableCopy(value)
	} else if value.Type().Size() > 0 {
		// A later pointer may lead into the middle of something, as in container/list.
		key := identity{address: value.UnsafeAddr(), of: value.Addr().Type()}
		if _, isSeen := c.seen[key]; !isSeen {
			saved.ID = c.remember(key, at)
		}
	}

	if textTypes[value.Type()] {
		text, err := value.Addr().Interface().(encoding.TextMarshaler).MarshalText()
		if err != nil {
			panic(uncapturable(at, err.Error()))
		}
		c.description.Write(text)
		saved.Text = text
		return saved
	}

	c.description.WriteString("{")
	for position := 0; position < value.NumField(); position++ {
		name := value.Type().Field(position).Name
		c.separate(position)
		c.description.WriteString(name + "=")
		saved.Parts = append(saved.Parts, c.visit(fieldOf(value, position), &place{at, "." + name}))
	}
	c.description.WriteString("}")
	return saved
}

func (c *stateCapture) visitItems(value reflect.Value, at *place) (parts []savedValue) {
	c.description.WriteString("[")
	for index := 0; index < value.Len(); index++ {
		c.separate(index)
		parts = append(parts, c.visit(value.Index(index), &place{at, "[" + strconv.Itoa(index) + "]"}))
	}
	c.description.WriteString("]")
	return parts
}

// visitEntries returns keys and values in turn.
func (c *stateCapture) visitEntries(value reflect.Value, at *place) (parts []savedValue) {
	type entry struct {
		label     string
		key, item reflect.Value
	}
	var entries []entry
	for all := value.MapRange(); all.Next(); {
		label, isScalar := scalarText(all.Key())
		if !isScalar && c.isForSorting {
			continue
		}
		if !isScalar {
			label = captureText(all.Key())
		}
		entries = append(entries, entry{label, all.Key(), all.Value()})
	}
	sortByText(entries, func(one entry) string { return one.label })

	c.description.WriteString("{")
	for index, next := range entries {
		c.separate(index)
		parts = append(parts, c.visit(next.key, &place{at, "{" + strconv.Itoa(index) + "}"}))
		c.description.WriteString(": ")
		parts = append(parts, c.visit(next.item, &place{at, "[" + strconv.Quote(next.label) + "]"}))
	}
	c.description.WriteString("}")
	return parts
}

func (c *stateCapture) separate(position int) {
	if position > 0 {
		c.description.WriteString(", ")
	}
}

// labelled belongs to sortByText, but Go 1.19 allows no type inside a generic function.
type labelled[T any] struct {
	text string
	item T
}

func sortByText[T any](items []T, textOf func(T) string) {
	all := make([]labelled[T], len(items))
	for index, item := range items {
		all[index] = labelled[T]{textOf(item), item}
	}

	sort.SliceStable(all, func(i, j int) bool { return all[i].text < all[j].text })
	for index := range all {
		items[index] = all[index].item
	}
}

func addressableCopy(value reflect.Value) reflect.Value {
	copied := newValue(value.Type())
	copied.Set(value)
	return copied
}

// fieldOf returns a field that can be read and set, also if it is not exported.
func fieldOf(owner reflect.Value, position int) reflect.Value {
	field := owner.Field(position)
	return reflect.NewAt(field.Type(), unsafe.Pointer(field.UnsafeAddr())).Elem()
}

// stateRestorer has the pointers, maps and slices of a new state by their ids.
type stateRestorer map[int]reflect.Value

func restoreState(stateType reflect.Type, text string) reflect.Value {
	var saved savedValue
	if err := json.Unmarshal([]byte(text), &saved); err != nil {
		panic(mistakef("its state cannot be restored: %v", err))
	}
	return stateRestorer{}.build(stateType, saved)
}

func (r stateRestorer) build(of reflect.Type, saved savedValue) reflect.Value {
	value := newValue(of)
	r.fill(value, saved)
	return value
}

func (r stateRestorer) fill(target reflect.Value, saved savedValue) {
	if saved.IsNil {
		return
	}
	if saved.Same != 0 {
		target.Set(r[saved.Same])
		return
	}

	switch target.Kind() {
	case reflect.Interface:
		target.Set(r.build(knownTypes[string(saved.Text)], saved.Parts[0]))
	case reflect.Pointer:
		target.Set(reflect.New(target.Type().Elem()))
		r[saved.ID] = target
		r.fill(target.Elem(), saved.Parts[0])
	case reflect.Map:
		target.Set(reflect.MakeMap(target.Type()))
		r[saved.ID] = target
		for index := 0; index < len(saved.Parts); index += 2 {
			key := r.build(target.Type().Key(), saved.Parts[index])
			target.SetMapIndex(key, r.build(target.Type().Elem(), saved.Parts[index+1]))
		}
	case reflect.Slice:
		target.Set(reflect.MakeSlice(target.Type(), len(saved.Parts), len(saved.Parts)))
		r[saved.ID] = target
		r.fillItems(target, saved)
	case reflect.Array:
		r.fillItems(target, saved)
	case reflect.Struct:
		r[saved.ID] = target.Addr()
		r.fillStruct(target, saved)
	default:
		setScalar(target, string(saved.Text))
	}
}

func (r stateRestorer) fillItems(target reflect.Value, saved savedValue) {
	for index, item := range saved.Parts {
		r.fill(target.Index(index), item)
	}
}

func (r stateRestorer) fillStruct(target reflect.Value, saved savedValue) {
	if textTypes[target.Type()] {
		// The same type has written this text.
		_ = target.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText(saved.Text)
	}
	for position, field := range saved.Parts {
		r.fill(fieldOf(target, position), field)
	}
}
