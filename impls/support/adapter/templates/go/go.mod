module tribunaltest

go 1.19
