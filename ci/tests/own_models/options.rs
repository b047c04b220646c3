//! Tests the fields of a history that change what an operation does.

use super::histories::{assert_ends, verify_file};

/// Checks a table whose rows follow each other in time. `|` separates the rows.
fn assert_verdict(table: &str, flags: &str, code: i32, words: &[&str]) {
    let mut text = String::new();
    for (row, place) in table.split('|').zip(0..) {
        text += &match place {
            0 => format!("start,end,client,{row}\n"),
            _ => format!("{},{},{row}\n", 10 * place, 10 * place + 1),
        };
    }

    let flags: Vec<&str> = flags.split_whitespace().collect();
    let done = verify_file("", ("history.csv", &text), &flags);
    assert_eq!(done.code, code, "{table}: {}{}", done.stdout, done.stderr);
    assert_ends(&done, code, words);
}

#[test]
fn a_write_with_if_none_match_succeeds_only_once() {
    let table = "op,key,value,If-None-Match,status|1,put,k,a,*,200|2,put,k,b,*,STATUS";
    assert_verdict(&table.replace("STATUS", "412"), "", 0, &[]);
    assert_verdict(&table.replace("STATUS", "200"), "", 1, &[]);
}

#[test]
fn a_condition_that_is_not_checked_allows_no_valid_verdict() {
    for (name, value) in [
        ("if_match", "etag1"),
        ("expected_version", "0"),
        ("x-goog-if-generation-match", "7"),
        ("nx", "true"),
        ("flags", "NX"),
        ("overwrite", "false"),
        ("prev_index", "7"),
        ("condition", "absent"),
    ] {
        let table = format!("op,key,value,{name}|1,put,k,a,{value}|2,put,k,b,{value}|1,get,k,b,");
        let flag = format!("--field {name}=none");
        assert_verdict(&table, "", 2, &["a condition", &flag]);
        assert_verdict(&table, &flag, 0, &[]);
    }
}

#[test]
fn permits_and_modes_of_locks_are_not_ignored() {
    let permits = "op,permits|1,acquire,2|2,acquire,2";
    let semaphore = "--spec semaphore --initial 3";
    assert_verdict(permits, semaphore, 2, &["--field permits=value"]);
    let explained = format!("{semaphore} --field permits=value");
    assert_verdict(permits, &explained, 1, &[]);

    let modes = |mode| format!("op,mode|1,acquire,{mode}|2,acquire,{mode}");
    assert_verdict(&modes("read"), "--spec mutex", 2, &["`mode`"]);
    let renamed = modes("shared").replace("mode", "intent");
    assert_verdict(&renamed, "--spec mutex", 2, &["`intent`"]);
    assert_verdict(&modes("exclusive"), "--spec mutex", 1, &[]);
}

#[test]
fn a_time_to_live_matters_if_it_may_have_run_out() {
    let read = |ttl| format!("op,key,value,ttl|1,put,k,b,{ttl}|1,put,k,a,{ttl}|2,get,k,a,");
    assert_verdict(&read(1), "", 2, &["`ttl`"]);
    assert_verdict(&read(60), "", 0, &[]);

    let lock = "op,lease|1,acquire,5s|2,acquire,5s";
    assert_verdict(lock, "--spec mutex", 2, &["`lease`"]);
    assert_verdict(&lock.replace("5s", "60"), "--spec mutex", 1, &[]);

    let redis = "command,result|1,SET k a NX EX 1,OK|2,SET k b NX EX 1,OK";
    assert_verdict(redis, "", 2, &["when keys expired"]);
}

#[test]
fn harmless_fields_and_options_that_are_off_keep_the_verdict() {
    let table = "op,key,value,host,mode,nx,expected_latency\
                 |1,put,k,a,h1,fast,false,5|1,put,k,b,h1,fast,false,5|1,get,k,READ,h1,fast,false,5";
    assert_verdict(&table.replace("READ", "b"), "", 0, &[]);
    assert_verdict(&table.replace("READ", "a"), "", 1, &[]);
}

#[test]
fn a_vague_field_that_reads_and_writes_share_describes_the_test() {
    for (name, value) in [
        ("condition", "partitioned"),
        ("consistency", "serializable"),
    ] {
        let table = format!("op,key,value,{name}|1,put,k,a,X|1,put,k,b,X|1,get,k,READ,X");
        let table = table.replace('X', value);
        assert_verdict(&table.replace("READ", "b"), "", 0, &[]);
        assert_verdict(&table.replace("READ", "a"), "", 1, &[]);
    }
}

#[test]
fn an_option_that_a_model_or_a_checker_does_not_get_allows_no_verdict() {
    let file = (
        "history.csv",
        "client,op,value,if_match,start,end\n1,put,a,v1,1,2\n2,put,b,v1,3,4\n",
    );
    let model = "class Model:\n    def put(self, value): pass\nserve(Model)";
    let words = ["--field if_match=none"];
    assert_ends(
        &verify_file(model, file, &["--model", "model.py"]),
        2,
        &words,
    );
    assert_ends(&verify_file("", file, &["--check", "model.py"]), 2, &words);
}
