package main

// equivalents maps the name of each mutant that cannot change the behavior to the reason. These mutants run too, and must survive.
var equivalents = map[string]string{}
