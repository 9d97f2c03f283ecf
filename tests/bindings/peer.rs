// SPDX-License-Identifier: Apache-2.0
//! The Rust program of languages.py, which describes what a peer does.

use petalith::{
    Caller, Message, Options, Publisher, Receiver, Sender, Server, Subscriber, FOREVER,
};
use std::io::{self, Read};
use std::{env, fs};

fn say_and_wait(word: &str) -> Option<String> {
    println!("{word}");
    io::stdin().lines().next()?.ok()
}

fn each(mut work: impl FnMut(&str) -> io::Result<()>) -> io::Result<()> {
    while let Some(path) = say_and_wait("ready") {
        work(&path)?;
    }
    Ok(())
}

fn hold(path: &str, message: &Message) -> io::Result<()> {
    fs::write(path, message)?;
    say_and_wait(if message.again() { "again" } else { "new" });
    Ok(())
}

macro_rules! filled {
    ($channel:ident, $path:ident) => {{
        let mut claim = $channel.claim(fs::metadata($path)?.len() as usize, FOREVER)?;
        fs::File::open($path)?.read_exact(&mut claim)?;
        say_and_wait("filled");
        claim
    }};
}

fn main() -> io::Result<()> {
    let words: Vec<String> = env::args().collect();
    let name = &words[2];
    match words[1].as_str() {
        "Sender" => {
            let mut sender = Sender::open(name)?;
            each(|path| filled!(sender, path).send())
        }
        "Publisher" => {
            let mut options = Options::new();
            let mut publisher = Publisher::open_with(name, options.shared(true).lossless(true))?;
            each(|path| filled!(publisher, path).send())
        }
        "Caller" => {
            let mut caller = Caller::open(name)?;
            each(|path| fs::write(path, filled!(caller, path).call(FOREVER)?))
        }
        "Receiver" => {
            let mut receiver = Receiver::open(name)?;
            each(|path| {
                let message = receiver.recv(FOREVER)?;
                hold(path, &message)?;
                message.finish();
                Ok(())
            })
        }
        "Subscriber" => {
            let mut subscriber = Subscriber::open(name)?;
            each(|path| hold(path, &subscriber.recv(FOREVER)?))
        }
        _ => {
            let mut server = Server::open(name)?;
            each(|path| {
                let request = server.recv(FOREVER)?;
                hold(path, &request)?;
                request.reply(&request)
            })
        }
    }
}
