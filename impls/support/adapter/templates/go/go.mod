module tribunaltest

go 1.21
