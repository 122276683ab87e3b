// Package required lets a constructor insist on all of its dependencies.
package required

import "reflect"

// Fields panics if a struct has a pointer, interface or function field that is nil.
func Fields(dependencies any) {
	value := reflect.ValueOf(dependencies)
	for field, content := range value.Fields() {
		kind := content.Kind()
		if isReference := kind == reflect.Pointer || kind == reflect.Interface || kind == reflect.Func; isReference && content.IsNil() {
			panic(value.Type().String() + "." + field.Name + " is required")
		}
	}
}
