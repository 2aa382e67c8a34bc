//! The simulated network for tasks of a tokio runtime.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use detcd_client::Stream;
use detcd_node::runtime::{self, Connection, Network};
use sim::network::HostNetwork;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::tokio_driver::Wakeup;

#[derive(Clone)]
pub(crate) struct Interface {
    pub(crate) network: HostNetwork,
    pub(crate) wakeup: Wakeup,
}

impl Interface {
    pub(crate) async fn connect(self, address: String) -> io::Result<Box<dyn Stream>> {
        let connection = self.wakeup.wait(self.network.connect(&address)).await?;
        Ok(Box::new(Socket { connection, wakeup: self.wakeup }))
    }

    pub(crate) async fn listen(&self, port: u16) -> io::Result<Listener> {
        let listener = self.network.listen(&format!("0.0.0.0:{port}")).await?;
        Ok(Listener { listener, wakeup: self.wakeup.clone() })
    }
}

/// A port on which a program accepts connections from other programs.
pub struct Listener {
    listener: Box<dyn runtime::Listener>,
    wakeup: Wakeup,
}

impl Listener {
    pub async fn accept(&self) -> io::Result<Box<dyn Stream>> {
        let (connection, _) = self.wakeup.wait(self.listener.accept()).await?;
        Ok(Box::new(Socket { connection, wakeup: self.wakeup.clone() }))
    }
}

struct Socket {
    connection: Connection,
    wakeup: Wakeup,
}

impl Socket {
    fn poll<T>(
        &mut self,
        task: &Context<'_>,
        poll: impl FnOnce(Pin<&mut Connection>, &mut Context<'_>) -> T,
    ) -> T {
        poll(Pin::new(&mut self.connection), &mut Context::from_waker(&self.wakeup.waker(task)))
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.get_mut().poll(task, |connection, task| connection.poll_read(task, buffer))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().poll(task, |connection, task| connection.poll_write(task, data))
    }

    fn poll_flush(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll(task, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll(task, AsyncWrite::poll_shutdown)
    }
}
