module conformance

go 1.21

require tribunaltest v0.0.0

replace tribunaltest => ../../../../impls/support/adapter/templates/go
