// Package mutation switches one mutant on at run time. Only the overlay of `make mutants` imports it, so that one compilation
// serves all mutants. Each function takes the number of a mutant, and has no effect unless that mutant is active.
package mutation

import (
	"fmt"
	"os"
	"reflect"
	"strconv"
	"sync"
)

const (
	// ActiveVariable names the environment variable with the number of the active mutant.
	ActiveVariable = "PERCH_MUTANT"
	// LogVariable names the environment variable with a file that receives the numbers of the mutants that a test has reached.
	LogVariable = "PERCH_MUTANT_LOG"
)

var (
	active  = os.Getenv(ActiveVariable)
	logFile = os.Getenv(LogVariable)
	reached sync.Map
)

// Replace returns the replacement in place of a value.
func Replace[T any](mutant int, value, replacement T) T {
	if !reflect.DeepEqual(value, replacement) && reach(mutant) {
		return replacement
	}
	return value
}

// Zero returns the zero value in place of a value.
func Zero[T any](mutant int, value T) T {
	var zero T
	return Replace(mutant, value, zero)
}

// Edit returns an edited copy in place of a struct.
func Edit[T any](mutant int, value T, edit func(*T)) T {
	replacement := value
	edit(&replacement)
	return Replace(mutant, value, replacement)
}

// Skip returns a function that does nothing, in place of one whose only result is an error.
func Skip[F any](mutant int, check F) F {
	return reflect.MakeFunc(reflect.TypeFor[F](), func(args []reflect.Value) []reflect.Value {
		if reach(mutant) {
			return []reflect.Value{reflect.Zero(reflect.TypeFor[error]())}
		}
		return reflect.ValueOf(check).Call(args)
	}).Interface().(F)
}

// reach records that a mutant would make a difference now, and reports whether it is active.
func reach(mutant int) bool {
	if _, isKnown := reached.LoadOrStore(mutant, true); !isKnown && logFile != "" {
		if err := appendToLog(mutant); err != nil {
			panic(err)
		}
	}
	return active == strconv.Itoa(mutant)
}

func appendToLog(mutant int) error {
	file, err := os.OpenFile(logFile, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = fmt.Fprintln(file, mutant)
	return err
}
