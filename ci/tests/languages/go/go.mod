module conformance

go 1.19

require tribunaltest v0.0.0

replace tribunaltest => ../../../../impls/support/adapter/templates/go
