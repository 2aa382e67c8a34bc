//! A TCP relay that fails on demand. The tests of other packages include this file too.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "it uses real sockets")]

use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

#[derive(Default)]
struct State {
    connections: JoinSet<()>,
    is_down: bool,
    trap: Option<&'static str>,
}

pub(crate) struct Relay {
    pub(crate) address: String,
    state: Arc<Mutex<State>>,
}

impl Relay {
    pub(crate) async fn to(server: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let relay =
            Self { address: listener.local_addr().unwrap().to_string(), state: Arc::default() };
        let (shared, server) = (relay.state.clone(), server.to_owned());
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let mut state = shared.lock().unwrap();
                if !state.is_down {
                    state.connections.spawn(forward(client, server.clone(), shared.clone()));
                }
            }
        });
        relay
    }

    /// Closes all connections. If `is_down`, also closes new ones until `cut(false)`.
    pub(crate) async fn cut(&self, is_down: bool) {
        self.state.lock().unwrap().is_down = is_down;
        let mut connections = std::mem::take(&mut self.state.lock().unwrap().connections);
        connections.shutdown().await;
    }

    /// Drops the next server response that contains `text`, and closes its connection.
    pub(crate) fn lose_answer_with(&self, text: &'static str) {
        self.state.lock().unwrap().trap = Some(text);
    }

    pub(crate) fn has_lost_answer(&self) -> bool {
        self.state.lock().unwrap().trap.is_none()
    }
}

async fn forward(mut client: TcpStream, server: String, state: Arc<Mutex<State>>) {
    let Ok(mut server) = TcpStream::connect(server).await else { return };
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let ((mut requests, mut to_client), (mut answers, mut to_server)) =
        (client.split(), server.split());
    let answering = async {
        let mut data = vec![0; 1 << 16];
        while let Ok(length @ 1..) = answers.read(&mut data).await {
            let data = &data[..length];
            let trap = state
                .lock()
                .unwrap()
                .trap
                .take_if(|text| String::from_utf8_lossy(data).contains(*text));
            if trap.is_some() || to_client.write_all(data).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        _ = tokio::io::copy(&mut requests, &mut to_server) => {}
        () = answering => {}
    }
}
